// Command planted adds a known bug to the nodes, the clients or the settings of the proxies, to show
// that jepsen-lite finds it.
//
// Each bug is a patch in this folder. Its first lines say what the bug does, which check of
// jepsen-lite must find it, and with which flags. The command applies a patch to copies of the
// changed files, and writes an overlay with which go build uses the copies:
//
//	go run ./jepsen-lite/planted jepsen-lite/planted/double-apply.patch /tmp/bug
//	go build -overlay /tmp/bug/overlay.json -tags jepsen ./cmd/node
//
// scripts/planted.sh does this for all bugs, and runs jepsen-lite.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage, in the root of the source: planted PATCH FOLDER")
		os.Exit(2)
	}
	if _, err := writeOverlay(".", os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// writeOverlay applies a patch to copies of files under root. The copies are in dir, and so is
// overlay.json. It returns the names of the files.
func writeOverlay(root, patch, dir string) (files []string, err error) {
	text, err := os.ReadFile(patch)
	if err != nil {
		return nil, err
	}
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for line := range strings.Lines(string(text)) {
		file, found := strings.CutPrefix(strings.TrimSpace(line), "--- a/")
		if !found {
			continue
		}
		original, err := filepath.Abs(filepath.Join(root, file))
		if err != nil {
			return nil, err
		}
		changed := filepath.Join(dir, file)
		if err := copyFile(original, changed); err != nil {
			return nil, err
		}
		overlay.Replace[original] = changed
		files = append(files, file)
	}
	// -C1 requires only one line of context to match, so nearby edits do not break the patch.
	apply := exec.Command("git", "apply", "-C1")
	apply.Dir, apply.Stdin = dir, strings.NewReader(string(text))
	// If dir is in a repository, git would ignore the copies.
	apply.Env = append(os.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(dir))
	if out, err := apply.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s does not apply to the code any more; make the same bug again, and replace the patch by its git diff: %w\n%s", patch, err, out)
	}
	content, err := json.Marshal(overlay)
	if err != nil {
		return nil, err
	}
	return files, os.WriteFile(filepath.Join(dir, "overlay.json"), content, 0o644)
}

func copyFile(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o644)
}
