package architecture

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestNoTestSkipsInCI: a test that lacks something says so through package need.
func TestNoTestSkipsInCI(t *testing.T) {
	skips := map[string]*regexp.Regexp{
		".go":    regexp.MustCompile(`.*\n.*\b[tf]\.Skip(f|Now)?\(.*`), // with the line before it
		".txtar": regexp.MustCompile(`(?m)^(\[.*\] )?skip\b.*`),
	}
	// These depend on flags or on the build, not on what is installed. A skip without a reason discards
	// a fuzzer's input.
	allowed := regexp.MustCompile(`testing\.Short\(\)|raceDetector|if !\*\w+ \{|runtime\.GOOS|\.Skip\(\)|^\[(missing:|!linux\])`)
	root, found := os.DirFS("../../.."), 0
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && name != "." && (entry.Name() == "node_modules" || entry.Name()[0] == '.') {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, "_test.go") && path.Ext(name) != ".txtar" {
			return err
		}
		text, err := fs.ReadFile(root, name)
		for _, skip := range skips[path.Ext(name)].FindAllString(string(text), -1) {
			found++
			// In a state machine of rapid, a skip chooses another action.
			if !allowed.MatchString(skip) && !strings.Contains(string(text), "t.Repeat(") {
				t.Errorf("%s can skip in CI; use need.Missing, or [missing:PROGRAM] in a script:\n%s", name, skip)
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d skips: %v", found, err)
	}
}
