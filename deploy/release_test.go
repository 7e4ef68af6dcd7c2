package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// macTools stand in for the tools of a Mac, so that nothing is compiled. Only a program that is built
// for the Mac runs. The last step, which would make the packages, prints what it is given.
var macTools = map[string]string{
	"go": `case $* in
		"env GOHOSTOS") echo darwin ;;
		"env GOHOSTARCH") echo arm64 ;;
		"env GOROOT") echo "$MAC/libexec" ;;
		build*)
			while [ "$1" != -o ]; do shift; done
			mkdir -p "$(dirname "$2")"
			if [ "$GOOS-$GOARCH" = darwin-arm64 ]; then cp "$MAC/tally" "$2"; else touch "$2"; fi ;;
		"-C deploy/packages run"*) echo "packs ${*:8} with $(grep "Go's terms" "$6/share/third-party-licenses.txt")" ;;
	esac`,
	"tally": `[ "$1" != man ] || touch "$2/tally.1"`,
	"npm":   "",
}

func TestReleaseForLinuxOnAMac(t *testing.T) {
	for source, license := range map[string]string{"go.dev": "libexec/LICENSE", "Homebrew": "LICENSE"} {
		t.Run(source, func(t *testing.T) {
			mac := t.TempDir()
			if err := os.Mkdir(filepath.Join(mac, "libexec"), 0o700); err != nil {
				t.Fatal(err)
			}
			files := map[string]string{license: "Go's terms\n"}
			for name, script := range macTools {
				files[name] = "#!/usr/bin/env bash\n" + script
			}
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(mac, name), []byte(text), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			release := exec.CommandContext(t.Context(), "../scripts/release.sh", "0.0.1-test", t.TempDir(), "linux-amd64")
			release.Env = append(os.Environ(), "MAC="+mac, "PATH="+mac+":"+os.Getenv("PATH"), "SOURCE_DATE_EPOCH=1")
			output, err := release.CombinedOutput()
			if want := "packs linux-amd64 with Go's terms"; err != nil || !strings.Contains(string(output), want) {
				t.Errorf("want %q, got %v\n%s", want, err, output)
			}
		})
	}
}

func TestReleaseSaysThatItNeedsAClone(t *testing.T) {
	tools := t.TempDir()
	if err := os.WriteFile(filepath.Join(tools, "npm"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	release := exec.CommandContext(t.Context(), "../scripts/release.sh", "0.0.1", t.TempDir())
	release.Env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"), "GIT_DIR="+t.TempDir(), "SOURCE_DATE_EPOCH=")
	output, err := release.CombinedOutput()
	if err == nil || !strings.HasPrefix(string(output), "a release is made from a commit, so it needs git and a clone") {
		t.Errorf("got %v\n%s", err, output)
	}
}
