// Command packages puts the files of a release into archives, packages and an image.
// scripts/release.sh prepares the files and runs it:
//
//	go run . VERSION FILES RESULT PLATFORM...
//
// A platform is a system and a processor, such as linux-amd64. The directory FILES has a directory
// for each platform with its binary, share/ with the common files, chart/ with the Helm chart, and
// python/ with the sources of the Python client.
// The packages go to RESULT. All times in them are SOURCE_DATE_EPOCH, so equal files make equal
// packages.
//
// This is a module of its own, so that the product does not depend on the tools for packages.
package main

import (
	"crypto/sha256"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// release is what all packages have in common.
type release struct {
	Version       string // without "v"
	Files, Result string // directories
	Time          time.Time
}

// binary returns the path of the binary for a platform.
func (r *release) binary(platform string) string { return filepath.Join(r.Files, platform, "tally") }

func main() {
	log.SetFlags(0)
	log.SetPrefix("packages: ")
	if len(os.Args) < 5 {
		log.Fatal("usage: go run . VERSION FILES RESULT PLATFORM...")
	}
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		log.Fatalf("SOURCE_DATE_EPOCH: %v", err)
	}
	r := &release{Version: os.Args[1], Files: os.Args[2], Result: os.Args[3], Time: time.Unix(epoch, 0).UTC()}
	if err := r.make(os.Args[4:]); err != nil {
		log.Fatal(err)
	}
}

func (r *release) make(platforms []string) error {
	var processors []string // those with Linux
	for _, platform := range platforms {
		if err := r.archive(platform); err != nil {
			return fmt.Errorf("archive for %s: %w", platform, err)
		}
		processor, isLinux := strings.CutPrefix(platform, "linux-")
		if !isLinux {
			continue
		}
		processors = append(processors, processor)
		for _, format := range []string{"deb", "rpm"} {
			if err := r.systemPackage(format, processor); err != nil {
				return fmt.Errorf("%s for %s: %w", format, platform, err)
			}
		}
	}
	if err := r.image(processors); err != nil {
		return fmt.Errorf("image: %w", err)
	}
	if err := r.chart(); err != nil {
		return fmt.Errorf("chart: %w", err)
	}
	if err := r.wheel(); err != nil {
		return fmt.Errorf("wheel: %w", err)
	}
	return r.sums()
}

// sums writes the SHA-256 sums of all packages, as sha256sum does.
func (r *release) sums() error {
	packages, err := os.ReadDir(r.Result)
	if err != nil {
		return err
	}
	var sums strings.Builder
	for _, entry := range packages {
		content, err := os.ReadFile(filepath.Join(r.Result, entry.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(content), entry.Name())
	}
	return os.WriteFile(filepath.Join(r.Result, "SHA256SUMS"), []byte(sums.String()), 0o644)
}
