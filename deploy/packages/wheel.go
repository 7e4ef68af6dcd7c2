package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// wheel writes the Python client as a wheel, so that a release needs neither Python nor its build
// tools. scripts/install_test.sh compares it with the package that pip builds from the sources.
func (r *release) wheel() error {
	dir := filepath.Join(r.Files, "python")
	version := pythonVersion(r.Version)
	name := "tally_sdk-" + version
	metadata, err := pythonMetadata(dir, version)
	if err != nil {
		return err
	}
	files, err := readFiles(dir, "tally_sdk")
	if err != nil {
		return err
	}
	files[name+".dist-info/METADATA"] = metadata
	files[name+".dist-info/WHEEL"] = []byte("Wheel-Version: 1.0\nGenerator: tally\nRoot-Is-Purelib: true\nTag: py3-none-any\n")

	record := name + ".dist-info/RECORD"
	var lines []byte
	for _, path := range slices.Sorted(maps.Keys(files)) {
		sum := sha256.Sum256(files[path])
		lines = fmt.Appendf(lines, "%s,sha256=%s,%d\n", path, base64.RawURLEncoding.EncodeToString(sum[:]), len(files[path]))
	}
	files[record] = fmt.Appendf(lines, "%s,,\n", record)
	return r.writeZip(name+"-py3-none-any.whl", files)
}

// pythonVersion returns a version that Python accepts (PEP 440). The label of a pre-release can be any
// word, so 0.12.0-rc.1 becomes 0.12.0.dev0+rc.1, which also sorts before 0.12.0.
func pythonVersion(version string) string {
	return strings.ToLower(strings.Replace(version, "-", ".dev0+", 1))
}

// pythonMetadata returns the file METADATA for the pyproject.toml in dir.
func pythonMetadata(dir, version string) ([]byte, error) {
	project, projectErr := os.ReadFile(filepath.Join(dir, "pyproject.toml"))
	readme, readmeErr := os.ReadFile(filepath.Join(dir, "README.md"))
	if err := errors.Join(projectErr, readmeErr); err != nil {
		return nil, err
	}
	metadata := fmt.Appendf(nil, "Metadata-Version: 2.1\nVersion: %s\n", version)
	for _, field := range []struct{ key, format string }{
		{"name", "Name: %s\n"},
		{"description", "Summary: %s\n"},
		{"requires-python", "Requires-Python: %s\n"},
		{"dependencies", "Requires-Dist: %s\n"},
		{"asyncio", "Provides-Extra: asyncio\nRequires-Dist: %s ; extra == \"asyncio\"\n"},
	} {
		match := regexp.MustCompile(`(?m)^` + field.key + ` = \[?"([^"]+)"\]?$`).FindSubmatch(project)
		if match == nil {
			return nil, fmt.Errorf("pyproject.toml needs a line that sets %s to one string", field.key)
		}
		metadata = fmt.Appendf(metadata, field.format, match[1])
	}
	return fmt.Appendf(metadata, "Description-Content-Type: text/markdown\n\n%s", readme), nil
}

// readFiles returns the files of a folder in dir by their paths below dir. It skips subfolders, such
// as __pycache__.
func readFiles(dir, folder string) (map[string][]byte, error) {
	entries, err := os.ReadDir(filepath.Join(dir, folder))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, entry := range entries {
		if entry.IsDir() {
			continue
		}
		content, err := os.ReadFile(filepath.Join(dir, folder, entry.Name()))
		if err != nil {
			return nil, err
		}
		files[folder+"/"+entry.Name()] = content
	}
	return files, nil
}

func (r *release) writeZip(name string, files map[string][]byte) error {
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	for _, path := range slices.Sorted(maps.Keys(files)) {
		header := &zip.FileHeader{Name: path, Method: zip.Deflate, Modified: r.Time}
		header.SetMode(0o644)
		file, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := file.Write(files[path]); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.Result, name), content.Bytes(), 0o644)
}
