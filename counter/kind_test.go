package counter_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tally/counter"
)

// TestKinds compares the numbers, which are on disk, and the words, which are in the API.
func TestKinds(t *testing.T) {
	want := map[counter.Kind]string{1: "set", 2: "increase", 3: "decrease", 4: "delete", 5: "confirm", 6: "release",
		7: "contribute", 8: "increase-contribution", 9: "withdraw", 10: "once", 11: "require"}
	for _, info := range counter.AllKinds() {
		if want[info.Kind] != info.Word || info.Kind.Info() != info || info.Kind.String() != info.Word {
			t.Errorf("kind %d is %+v, want %q", info.Kind, info.Kind.Info(), want[info.Kind])
		}
		if kind, ok := counter.ParseKind(info.Word); !ok || kind != info.Kind {
			t.Errorf("ParseKind(%q) = %d, %t, want %d", info.Word, kind, ok, info.Kind)
		}
		delete(want, info.Kind)
	}
	if len(want) > 0 {
		t.Errorf("missing: %v", want)
	}
	if got := counter.Kinds(); !slices.Equal(got, counter.AllKinds()[:4]) {
		t.Errorf("Kinds() = %+v, but released programs expect the first four", got)
	}
	for _, word := range []string{"", "Set", "SET", "get", "set "} {
		if kind, ok := counter.ParseKind(word); ok {
			t.Errorf("ParseKind(%q) = %v", word, kind)
		}
	}
	for _, number := range []counter.Kind{0, 255} {
		if number.String() != "" {
			t.Errorf("kind %d has the word %q", number, number)
		}
	}
}

// TestKindsInJavaScript compares the types of the JavaScript client with all kinds.
func TestKindsInJavaScript(t *testing.T) {
	var withValues, withKeys []string
	for _, info := range counter.AllKinds() {
		word := "'" + info.Word + "'"
		switch {
		case info.Kind == counter.Once: // it is an option of the other methods
			mustContain(t, "../sdk/js/types/index.d.ts", "  once?: ")
			continue
		case info.Kind == counter.Require: // it is only an operation of a batch
			mustContain(t, "../sdk/js/types/index.d.ts", "op: 'require'")
			continue
		case info.EndsHold:
			mustContain(t, "../sdk/js/types/index.d.ts", "{ op: "+word+"; groupID: string; hold: ")
		case info.Contributes: // no event has such a kind
			mustContain(t, "../sdk/js/src/parameters.js", "case "+word+":")
			mustContain(t, "../sdk/js/types/index.d.ts", word)
		case info.TakesKeys:
			withKeys = append(withKeys, word)
		default:
			withValues = append(withValues, word)
		}
		mustContain(t, "../sdk/js/types/index.d.ts", javaScriptMethod(info)+"(")
		source := "../sdk/js/src/tencent.js"
		if info.EndsHold || info.Contributes {
			source = "../sdk/js/src/client.js"
		}
		mustContain(t, source, javaScriptMethod(info)+"(")
	}
	values, keys := strings.Join(withValues, " | "), strings.Join(withKeys, " | ")
	mustContain(t, "../sdk/js/types/index.d.ts", "{ op: "+values+"; groupID: string; counters: ")
	mustContain(t, "../sdk/js/types/index.d.ts", "{ op: "+keys+"; groupID: string; keyList?: ")
	mustContain(t, "../sdk/js/src/subscribe/events.js", "{type: "+values+", group: string, key: string, value: string")
	mustContain(t, "../sdk/js/src/subscribe/events.js", "{type: "+keys+", group: string, key: string")
}

// TestKindsInDocuments looks for each kind where users and maintainers do.
// httpapi's tests compare docs/openapi.yaml.
func TestKindsInDocuments(t *testing.T) {
	for _, info := range counter.AllKinds() {
		page := "../docs/using/counters.md"
		switch {
		case info.EndsHold:
			page = "../docs/using/holds.md"
		case info.Kind == counter.Once:
			page = "../docs/using/once.md"
		case info.Contributes:
			page = "../docs/using/contributions.md"
		}
		mustContain(t, page, info.Word)
		mustContain(t, "../docs/internals/formats.md", fmt.Sprintf("%d %s", info.Kind, info.Word))
		if info.EndsHold || info.Contributes {
			mustContain(t, "../sdk/js/README.md", "`"+javaScriptMethod(info))
		} else if info.Kind == counter.Once || info.Kind == counter.Require {
			mustContain(t, "../sdk/js/README.md", "`"+info.Word+"`")
		} else {
			mustContain(t, "../docs/using/original-api.md", "`"+javaScriptMethod(info))
		}
	}
}

func javaScriptMethod(info counter.KindInfo) string {
	switch {
	case info.EndsHold:
		return info.Word + "Hold"
	case info.Contributes:
		return camelCase(info.Word)
	}
	return info.Word + "GroupCounters"
}

// camelCase replaces each hyphen and the letter after it by the capital letter.
func camelCase(word string) string {
	return regexp.MustCompile(`-.`).ReplaceAllStringFunc(word, func(s string) string { return strings.ToUpper(s[1:]) })
}

func mustContain(t *testing.T, file, text string) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(content), text) {
		t.Errorf("%s does not contain %q", file, text)
	}
}
