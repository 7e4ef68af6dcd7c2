package need

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Tally is like Slow, and then returns the path of the program tally of this checkout.
// scripts/test.sh builds it once for all tests, and names it in TEST_TALLY.
func Tally(t testing.TB) string {
	t.Helper()
	Slow(t)
	const source = "tally/cmd/tally"
	dependOn(t, source)
	if program := os.Getenv("TEST_TALLY"); program != "" {
		return program
	}
	program := filepath.Join(t.TempDir(), "tally")
	runGo(t, "build", "-o", program, source)
	return program
}

// dependOn makes the test run again after the sources of a program have changed. Go reuses a test's
// result until a file changes that the test has imported or looked at.
func dependOn(t testing.TB, source string) {
	t.Helper()
	const files = `{{if and .Module .Module.Main}}{{println .Dir}}` +
		`{{range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{println .Module.GoMod}}{{end}}`
	for line := range strings.Lines(runGo(t, "list", "-deps", "-f", files, source)) {
		name := strings.TrimSpace(line)
		if name == "" {
			continue
		}
		file, err := os.Open(name) // for a folder, Go records the size and time of each file
		if err != nil {
			t.Fatal(err)
		}
		file.Close()
	}
}

func runGo(t testing.TB, arguments ...string) string {
	t.Helper()
	var problems strings.Builder
	command := exec.CommandContext(t.Context(), "go", arguments...)
	command.Stderr = &problems
	output, err := command.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", arguments[0], err, &problems)
	}
	return string(output)
}
