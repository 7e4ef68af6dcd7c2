package manual

import (
	"flag"
	"os"
	"strings"
	"unicode/utf8"
)

// Update makes tests write their results into the manual, instead of comparing them with it.
var Update = flag.Bool("update", false, "rewrite generated lists, and the recorded output of examples and scripts")

// lineCharactersMax is the width of the manual's pages.
const lineCharactersMax = 100

// Generated fails the test unless a part of a page contains exactly the text. With -update, it writes
// the text there instead. The part lies between the lines "<!-- generated: NAME -->" and
// "<!-- end of NAME -->".
func Generated(t T, page, name, text string) {
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatalf("%v", err)
	}
	begin, end := "<!-- generated: "+name+" -->\n", "<!-- end of "+name+" -->\n"
	before, rest, _ := strings.Cut(string(content), begin)
	got, after, found := strings.Cut(rest, end)
	want := "\n" + strings.TrimSpace(text) + "\n\n"
	switch {
	case !found:
		t.Fatalf("%s lacks the lines %q and %q", page, begin, end)
	case got == want:
	case !*Update:
		t.Fatalf("%s has an outdated list of %s; run this test with -update", page, name)
	default:
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatalf("%v", err)
		}
	}
}

// Item returns an item of a Markdown list, wrapped to the width of the manual.
func Item(text string) string {
	item, line := "", "-"
	for word := range strings.FieldsSeq(text) {
		if utf8.RuneCountInString(line+" "+word) > lineCharactersMax {
			item, line = item+line+"\n", " "
		}
		line += " " + word
	}
	return item + line + "\n"
}
