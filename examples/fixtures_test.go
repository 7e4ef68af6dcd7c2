package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"tally/internal/testkit/need"
)

// TestFixtures runs a copy of the fixtures for pytest and Node.js.
func TestFixtures(t *testing.T) {
	for language, command := range map[string][]string{"python": {"pytest", "test_likes.py"}, "js": {"node", "--test", "likes.test.mjs"}} {
		t.Run(language, func(t *testing.T) {
			need.Program(t, command[0])
			t.Parallel()
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS("fixtures")); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(need.Tally(t), filepath.Join(dir, "tally")); err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
			cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
			if output, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, output)
			}
		})
	}
}
