// Package manual reads the code blocks of the manual, so that tests can run them.
// sdk/js/test/live/manual.js and scripts/lib/manual.sh do the same for other languages.
// The package also keeps the manual's generated lists current.
package manual

import (
	"os"
	"regexp"
	"slices"
)

// T is a test, or a script of testscript.
type T interface {
	Fatalf(format string, arguments ...any)
}

// headingOrBlock matches a block as a whole, so that its comments are not taken for headings.
var headingOrBlock = regexp.MustCompile("(?ms)^(#{1,6}) ([^\n]*)|^```(\\w*)\n(.*?)^```")

// Blocks returns the code blocks in a language below a heading and its subheadings. The heading ""
// means the whole page. The test fails if there is no such block.
func Blocks(t T, page, heading, language string) (blocks []string) {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatalf("%v", err)
	}
	var headings [7]string // by level; the first stays ""
	for _, match := range headingOrBlock.FindAllStringSubmatch(string(text), -1) {
		if level := len(match[1]); level > 0 {
			clear(headings[level:])
			headings[level] = match[2]
		} else if match[3] == language && slices.Contains(headings[:], heading) {
			blocks = append(blocks, match[4])
		}
	}
	if blocks == nil {
		t.Fatalf("%s has no block of the language %q below the heading %q", page, language, heading)
	}
	return blocks
}
