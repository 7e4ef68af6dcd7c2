package docs_test

import (
	"go/scanner"
	"go/token"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	codeSpan = regexp.MustCompile("`([^`]+)`")
	command  = regexp.MustCompile(`^(tally|journalctl|systemctl|date|kill|df|ulimit|--[a-z-]+) `)
	// exampleValue is a node ID or a duration, which a message receives as an argument.
	exampleValue = regexp.MustCompile(`\bn\d\b|\b\d+s\b`)
)

// TestQuotedMessagesExist checks that an operator who searches troubleshooting.md for a message finds
// it. A quotation is a code span of several words that is not a command.
func TestQuotedMessagesExist(t *testing.T) {
	var texts []string
	walk(t, ".go", func(file, content string) {
		if !strings.HasSuffix(file, "_test.go") && !strings.HasPrefix(file, "jepsen-lite/") && !strings.HasPrefix(file, "bench/") {
			texts = append(texts, stringLiterals(content)...)
		}
	})
	const page = "docs/operating/troubleshooting.md"
	quotations := 0
	for number, line := range documents(t)[page] {
		for _, span := range codeSpan.FindAllStringSubmatch(line, -1) {
			quoted := span[1]
			if !strings.Contains(quoted, " ") || command.MatchString(quoted) {
				continue
			}
			quotations++
			pattern := regexp.MustCompile(exampleValue.ReplaceAllLiteralString(regexp.QuoteMeta(quoted), `(%\w|$)`))
			if !slices.ContainsFunc(texts, pattern.MatchString) {
				t.Errorf("%s:%d quotes %q, but no message contains that text", page, number, quoted)
			}
		}
	}
	if quotations == 0 {
		t.Errorf("%s quotes no messages", page)
	}
}

// TestComparedTextsStay pins the texts that one part of Tally writes and another part compares. The
// two parts can be of different releases, so changing both together is not enough.
func TestComparedTextsStay(t *testing.T) {
	const continuation = `accept the loss and watch with cursor=%(\[\d\])?d`
	for _, c := range []struct{ reader, writer, pattern string }{
		{"the Redis port", "counter/limits.go", `^the key is empty`},
		{"all clients", "httpapi/onecluster.go", `^; restored$`},
		{"all clients", "httpapi/onecluster.go", `^ from $`},
		{"HAProxy and internal/launch/readyz", "cluster/internal/status/assess.go", `^disk_speed$`},
		{"tally watch", "client/changes.go", `may still have the changes`},
		{"tally watch", "client/changes.go", continuation},
		{"tally watch", "internal/events/history/read.go", continuation},
		{"tally watch", "internal/events/history/recover.go", continuation},
		{"tally watch", "internal/access/service/position.go", continuation},
		{"tally import", "internal/access/identity/restriction.go", `^this needs the permission %s`},
		{"tally status, which cuts off the advice", "internal/access/identity/keyring.go", `^the token is not signed with an accepted key [^;]*; get`},
	} {
		source, err := os.ReadFile("../" + c.writer)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(stringLiterals(string(source)), regexp.MustCompile(c.pattern).MatchString) {
			t.Errorf("no text in %s matches %q; restore it, because it is compared by %s", c.writer, c.pattern, c.reader)
		}
	}
}

// stringLiterals returns the values of the string literals in Go source.
func stringLiterals(source string) (values []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	for {
		switch _, kind, literal := s.Scan(); kind {
		case token.EOF:
			return values
		case token.STRING:
			value, _ := strconv.Unquote(literal) // the scanner has checked the syntax
			values = append(values, value)
		default:
		}
	}
}
