package architecture

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestProtocolsUseTheService: a protocol neither checks permissions nor reaches counters by itself.
func TestProtocolsUseTheService(t *testing.T) {
	bypass := regexp.MustCompile(`(?i)principal\.Check\w*\(|Backend\.(Propose|Read|ReadGroups|List|Holds)\(|Hub\.Watch\(`)
	root := os.DirFS("../../..")
	for _, protocol := range []string{"httpapi", "internal/redisapi"} {
		err := fs.WalkDir(root, protocol, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(root, path)
			if found := bypass.Find(text); found != nil {
				t.Errorf("%s calls %s...); do that in package service", path, found)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
