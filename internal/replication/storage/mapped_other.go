//go:build !linux

package storage

import "os"

// releaseMapped does nothing. The system reclaims the pages when it needs memory.
func releaseMapped(_, _ uintptr) {}

// releaseCached does nothing, so a scrub may read the system's cache instead of the disk.
func releaseCached(string) {}

// disableReadahead does nothing.
func disableReadahead(*os.File) {}
