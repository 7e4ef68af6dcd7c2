package docs_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// TestRehearsedSectionsKeepTheirBlocks guards the slow tests that pick blocks by their position. If a
// section gained or lost a block, they would run the wrong commands, or leave the new ones out.
func TestRehearsedSectionsKeepTheirBlocks(t *testing.T) {
	const list = "scripts/lib/sections.txt"
	sections, err := os.ReadFile("../" + list)
	check(t, err)
	for line := range strings.Lines(string(sections)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		want, section, _ := strings.Cut(strings.TrimSpace(line), " ")
		file, heading, _ := strings.Cut(section, " ")
		page, err := os.ReadFile(filepath.Join("operating", file))
		check(t, err)
		if got := blocksBelow(string(page), heading); strconv.Itoa(got) != want {
			t.Errorf("%s has %d blocks below %q instead of %s; update the scripts that run them, and then %s", file, got, heading, want, list)
		}
	}
}

// blocksBelow counts the code blocks between a heading and the next heading of any level.
func blocksBelow(page, heading string) (blocks int) {
	inBlock, inSection := false, false
	for line := range strings.Lines(page) {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			inBlock = !inBlock
			if inBlock && inSection {
				blocks++
			}
		case !inBlock && strings.HasPrefix(line, "#"):
			inSection = strings.Trim(line, "# \n") == heading
		}
	}
	return blocks
}
