//go:build compatibility

package compatibility

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const pythonClient = "sdk/python"

func listPython(t *testing.T, tree string) []string {
	return run(t, filepath.Join(tree, pythonClient), "newest-python", "-B", absolute(t, "testdata/list.py"))
}

// TestPython compares the names, arguments and defaults of the Python client.
func TestPython(t *testing.T) {
	t.Parallel()
	shown := readManual(t, release(t)).filter(listPython(t, release(t)), " ")
	report(t, missing(t, shown, listPython(t, checkout)))
}

// TestPythonFindsBreaks changes a copy of the released client.
func TestPythonFindsBreaks(t *testing.T) {
	t.Parallel()
	offered := readManual(t, release(t)).filter(listPython(t, release(t)), " ")
	for _, c := range []struct{ file, old, changed, reported string }{
		{"_client.py", "def get(", "def read(", "Client.get"},
		{"_client.py", "timeout: float = 15,", "timeout: float = 5,", "default 15 for timeout"},
		{"_client.py", "def get(self, group: str", "def get(self, group: str, key: str", "Client.get requires"},
		{"_client.py", "def get(self, group: str", "def get(self, group: str, stale: bool = False", ""},
		{"_errors.py", "self.problem = ", "self.fields = ", "Refused.problem"},
	} {
		tree := t.TempDir()
		if err := os.CopyFS(filepath.Join(tree, pythonClient), os.DirFS(filepath.Join(release(t), pythonClient))); err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(pythonClient, "tally_sdk", c.file)
		source := strings.Replace(read(t, tree, file), c.old, c.changed, 1)
		if err := os.WriteFile(filepath.Join(tree, file), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(missing(t, offered, listPython(t, tree)), "\n")
		if (got == "") != (c.reported == "") || !strings.Contains(got, c.reported) {
			t.Errorf("%s: got %q, want a report of %q", c.changed, got, c.reported)
		}
	}
}
