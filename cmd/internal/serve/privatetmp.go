package serve

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hashicorp/go-hclog"

	"tally/internal/backup/objstore"
	"tally/server"
)

const (
	// mountsFile lists the mounts of this process on Linux: see proc_pid_mountinfo(5).
	mountsFile = "/proc/self/mountinfo"
	// packagedUnit is the systemd unit in deploy/packages.
	packagedUnit = "tally.service"
)

// privateDirectory matches the directories that systemd mounts at /tmp and /var/tmp for a unit with
// PrivateTmp=yes. The name consists of the boot ID, the unit and a random suffix.
var privateDirectory = regexp.MustCompile(`/systemd-private-[0-9a-f]{32}-([^/]+)-[^/-]+/tmp(/|$)`)

// checkPrivateDirectories returns an error if systemd would delete the data when the packaged unit
// stops. mounts is the text of mountsFile.
//
// In another unit it only warns, because that unit may be a CI agent whose tests start short-lived
// nodes in /tmp. It also only warns about the archive, because such a node keeps its counters, and
// an upgrade must not stop it.
func checkPrivateDirectories(config server.Config, mounts string, logger hclog.Logger) error {
	for _, place := range []struct{ setting, path string }{
		{"data-dir", config.DataDir},
		{"backup-to", config.BackupTo},
	} {
		if place.path == "" || place.setting == "backup-to" && objstore.IsURL(place.path) {
			continue
		}
		switch unit := unitThatDeletes(realPath(place.path), mounts); {
		case unit == "":
		case unit == packagedUnit && place.setting == "data-dir":
			return fmt.Errorf("data-dir %s is in a private temporary directory of %s, which systemd deletes each time the node stops; use /var/lib/tally", place.path, unit)
		default:
			logger.Warn("systemd deletes this directory when the unit stops; to keep the data, choose a directory outside /tmp and /var/tmp",
				"setting", place.setting, "directory", place.path, "unit", unit)
		}
	}
	return nil
}

// unitThatDeletes returns the unit in whose private directory an absolute path is, or "". Only the
// innermost mount counts, because a permanent directory may be mounted inside a private one.
func unitThatDeletes(path, mounts string) string {
	var source, innermost string
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 5 {
			continue
		}
		at := strings.TrimSuffix(strings.ReplaceAll(fields[4], `\040`, " "), "/") + "/"
		if strings.HasPrefix(path+"/", at) && len(at) >= len(innermost) { // a later mount hides an earlier one
			source, innermost = fields[3], at
		}
	}
	if match := privateDirectory.FindStringSubmatch(source); match != nil {
		return match[1]
	}
	return ""
}

// realPath returns the absolute form of a path without symbolic links. The end of the path need not
// exist yet.
func realPath(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(realPath(parent), filepath.Base(path))
	}
	return path
}
