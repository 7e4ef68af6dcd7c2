package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
)

// TestFixturesInTheManual runs the tests that the manual shows for pytest and Node.js.
func TestFixturesInTheManual(t *testing.T) {
	for language, command := range map[string][]string{"python": {"pytest", "test_likes.py"}, "js": {"node", "--test", "likes.test.mjs"}} {
		t.Run(language, func(t *testing.T) {
			need.Program(t, command[0])
			t.Parallel()
			dir := t.TempDir()
			code := strings.Join(manual.Blocks(t, "../docs/using/local-cluster.md", "", language), "")
			if err := os.WriteFile(filepath.Join(dir, command[len(command)-1]), []byte(code), 0o600); err != nil {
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
