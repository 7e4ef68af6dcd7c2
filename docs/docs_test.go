package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// Documents are read in terminals and editors.
const (
	lineCharactersMax    = 100
	commandCharactersMax = 96
	tableColumnsMax      = 5
)

// TestDocumentsAreReadable checks the width of lines and tables. Code may be wider, because
// replies of the server are shown as they are.
func TestDocumentsAreReadable(t *testing.T) {
	for file, lines := range documents(t) {
		for number, line := range lines {
			if length := utf8.RuneCountInString(line); length > lineCharactersMax {
				t.Errorf("%s:%d has %d characters; wrap it at %d", file, number, length, lineCharactersMax)
			}
			if columns := strings.Count(line, "|") - 1; strings.HasPrefix(line, "|") && columns > tableColumnsMax {
				t.Errorf("%s:%d has %d columns; use at most %d, or a list", file, number, columns, tableColumnsMax)
			}
		}
	}
}

var (
	shellBlock    = regexp.MustCompile("(?ms)^ *```(sh|bash|console)\n(.*?)^ *```")
	promptCommand = regexp.MustCompile(`(?m)^\$ (?:'[^']*'|\\\n|[^\n])*`)
)

// TestCommandsFit checks that commands are broken into lines that a code host shows whole. A single
// word, such as a URL, cannot be broken.
func TestCommandsFit(t *testing.T) {
	walk(t, ".md", func(file, content string) {
		for _, block := range shellBlock.FindAllStringSubmatch(content, -1) {
			commands := block[2]
			if block[1] == "console" {
				commands = strings.Join(promptCommand.FindAllString(commands, -1), "\n")
			}
			for line := range strings.SplitSeq(commands, "\n") {
				if utf8.RuneCountInString(line) > commandCharactersMax && len(strings.Fields(line)) > 1 {
					t.Errorf("%s: break this line, best after 80 characters:\n%s", file, line)
				}
			}
		}
	})
}

var (
	link       = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	inlineCode = regexp.MustCompile("`[^`]*`")
	notInURL   = regexp.MustCompile(`[^\pL\pN _-]`)
)

// TestDocumentsAreLinked checks that every link leads to a file and a heading, and that a
// reader who starts at README.md can find every document.
func TestDocumentsAreLinked(t *testing.T) {
	all := documents(t)
	found := map[string]bool{"README.md": true}
	for next := []string{"README.md"}; len(next) > 0; next = next[1:] {
		for number, line := range all[next[0]] {
			for _, match := range link.FindAllStringSubmatch(inlineCode.ReplaceAllString(line, ""), -1) {
				if strings.Contains(match[1], "://") {
					continue
				}
				path, heading, _ := strings.Cut(match[1], "#")
				target := next[0]
				if path != "" {
					target = filepath.ToSlash(filepath.Join(filepath.Dir(next[0]), path))
				}
				if info, err := os.Stat(filepath.Join("..", target)); err != nil {
					t.Errorf("%s:%d links to %s, which does not exist", next[0], number, target)
				} else if info.IsDir() {
					for file := range all {
						if strings.HasPrefix(file, target+"/") && !found[file] {
							found[file] = true
							next = append(next, file)
						}
					}
				}
				if heading != "" && !hasHeading(all[target], heading) {
					t.Errorf("%s:%d links to a heading %q, which %s lacks", next[0], number, heading, target)
				}
				if all[target] != nil && !found[target] {
					found[target] = true
					next = append(next, target)
				}
			}
		}
	}
	for file := range all {
		if !found[file] {
			t.Errorf("no link leads from README.md to %s", file)
		}
	}
}

// TestContentsAreComplete checks that docs/README.md lists every page of the manual, and that the
// internals list theirs. The decisions are listed as one folder.
func TestContentsAreComplete(t *testing.T) {
	for file := range documents(t) {
		page, inManual := strings.CutPrefix(file, "docs/")
		if !inManual || filepath.Base(page) == "README.md" || strings.HasPrefix(page, "decisions/") {
			continue
		}
		contents := "README.md"
		if name, isInternal := strings.CutPrefix(page, "internals/"); isInternal {
			contents, page = "internals/README.md", name
		}
		if !strings.Contains(read(t, contents), "]("+page+")") {
			t.Errorf("docs/%s does not list %s", contents, page)
		}
	}
}

// hasHeading reports whether a document has a heading with this anchor, as GitHub forms it.
func hasHeading(lines map[int]string, anchor string) bool {
	for _, line := range lines {
		text, isHeading := strings.CutPrefix(strings.TrimLeft(line, "#"), " ")
		text = notInURL.ReplaceAllString(strings.ToLower(text), "")
		if isHeading && strings.HasPrefix(line, "#") && strings.ReplaceAll(text, " ", "-") == anchor {
			return true
		}
	}
	return false
}

// documents returns the lines of every Markdown file by their numbers, without blocks of code.
func documents(t *testing.T) map[string]map[int]string {
	t.Helper()
	all := make(map[string]map[int]string)
	walk(t, ".md", func(file, content string) {
		lines, isCode := make(map[int]string), false
		for i, line := range strings.Split(content, "\n") {
			switch {
			case strings.HasPrefix(line, "```"):
				isCode = !isCode
			case !isCode:
				lines[i+1] = line
			}
		}
		all[file] = lines
	})
	return all
}

var (
	testName = regexp.MustCompile("`(Test|Benchmark|Fuzz)[A-Za-z0-9]+`")
	testFunc = regexp.MustCompile(`(?m)^func ((Test|Benchmark|Fuzz)[A-Za-z0-9]+)\(`)
)

// TestNamedTestsExist checks that the tests that documents name have not been renamed.
func TestNamedTestsExist(t *testing.T) {
	exists := make(map[string]bool)
	walk(t, "_test.go", func(_, content string) {
		for _, match := range testFunc.FindAllStringSubmatch(content, -1) {
			exists["`"+match[1]+"`"] = true
		}
	})
	for file, lines := range documents(t) {
		for number, line := range lines {
			for _, name := range testName.FindAllString(line, -1) {
				if !exists[name] {
					t.Errorf("%s:%d names %s, which does not exist", file, number, name)
				}
			}
		}
	}
}

var (
	forMaintainers = regexp.MustCompile(`^(ARCHITECTURE\.md|CONTRIBUTING\.md|docs/(internals|decisions)/)`)
	anyTest        = regexp.MustCompile(`\b(Test|Benchmark|Fuzz)[A-Z]\w*|\w+(_test\.(go|sh)|\.test\.js|\.txtar)\b`)
)

// TestUsersPagesNameNoTests checks that only the pages for maintainers name tests and their files.
// A link may lead to such a file, as to the examples of the Go client.
func TestUsersPagesNameNoTests(t *testing.T) {
	for file, lines := range documents(t) {
		if forMaintainers.MatchString(file) {
			continue
		}
		for number, line := range lines {
			if name := anyTest.FindString(link.ReplaceAllString(line, "]")); name != "" {
				t.Errorf("%s:%d names the test %s; say what holds, or move it to docs/internals", file, number, name)
			}
		}
	}
}

// walk calls visit for every file of the repository whose name has this ending.
func walk(t *testing.T, ending string, visit func(file, content string)) {
	t.Helper()
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := entry.Name()
		if entry.IsDir() && (name == "node_modules" || strings.HasPrefix(name, ".") && name != "..") {
			return filepath.SkipDir
		}
		if entry.IsDir() || !strings.HasSuffix(name, ending) {
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		file, err := filepath.Rel("..", path)
		visit(filepath.ToSlash(file), string(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
