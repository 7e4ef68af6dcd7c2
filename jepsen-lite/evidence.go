//go:build linux

package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/command"
	"tally/jepsen-lite/internal/nodeconfig"
)

// checksums returns the SHA-256 of each file that the checker reads, by its name in the folder.
func checksums(folder string) (map[string]string, error) {
	sums := map[string]string{}
	for _, pattern := range []string{checker.HistoryFile, checker.JournalsDir + "/*.jsonl", history.RestoresFile, nodeconfig.File, command.RecordFile} {
		names, err := fs.Glob(os.DirFS(folder), pattern)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if sums[name], err = checksum(filepath.Join(folder, name)); err != nil {
				return nil, err
			}
		}
	}
	return sums, nil
}

func checksum(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return fmt.Sprintf("%x", hash.Sum(nil)), err
}

// verifyEvidence returns an error if the files are not those that the run left. To the checker, a
// journal that was cut short would look like lost changes.
func verifyEvidence(folder string, want map[string]string) error {
	got, err := checksums(folder)
	if err != nil {
		return err
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
		if got[name] != want[name] {
			return fmt.Errorf("%s was changed, added or removed after the run; check an intact copy of the folder", filepath.Join(folder, name))
		}
	}
	return nil
}
