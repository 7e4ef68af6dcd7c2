//go:build linux

package shipped

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// The files under test that are not compiled, relative to the root of the source.
const (
	jsSource        = "sdk/js/src"
	jsEntry         = jsSource + "/index.js"
	jsPackage       = "sdk/js/package.json"
	nginxSettings   = "deploy/nginx/nginx.conf"
	haproxySettings = "deploy/haproxy/haproxy.cfg"
)

// sourceDir returns the folder with the run's copies of these files.
func sourceDir(runDir string) string { return filepath.Join(runDir, "source") }

// CopySource copies the JavaScript client and the settings of the proxies from the current directory
// into the folder of a run. A file that also exists below patched is taken from there, unless patched
// is "".
func CopySource(runDir, patched string) error {
	for _, root := range []string{jsSource, jsPackage, nginxSettings, haproxySettings} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			from := filepath.Join(patched, path)
			if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
				from = path
			}
			return copyFile(from, filepath.Join(sourceDir(runDir), path))
		})
		if err != nil {
			return fmt.Errorf("copy the source (run jepsen-lite in the source directory): %w", err)
		}
	}
	return nil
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
