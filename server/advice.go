package server

import (
	"path/filepath"

	"tally/internal/backup/objstore"
	"tally/internal/encoding/hint"
)

// dataDirWord returns DataDir for a command line. It is absolute, because the operator's shell may be in
// another directory than the node.
func (c *Config) dataDirWord() string {
	dir, err := filepath.Abs(c.DataDir)
	if err != nil {
		dir = c.DataDir
	}
	return hint.ShellWord(dir)
}

// restoreFlags returns the flags with which "tally restore" creates this node's data directory.
func (c *Config) restoreFlags() string {
	flags := "--node-id " + c.NodeID + " --data-dir " + c.dataDirWord()
	if c.LogStore != Default().LogStore {
		flags += " --log-store " + string(c.LogStore)
	}
	return flags
}

// bucketFlags returns the flags with which "tally restore" reaches BackupTo, each after a space.
func (c *Config) bucketFlags() (flags string) {
	if !objstore.IsURL(c.BackupTo) {
		return ""
	}
	for _, flag := range [][2]string{{"endpoint", c.BackupEndpoint}, {"region", c.BackupRegion}, {"url-style", c.BackupURLStyle}} {
		if flag[1] != "" {
			flags += " --backup-" + flag[0] + " " + hint.ShellWord(flag[1])
		}
	}
	if c.BackupInstanceRole {
		flags += " --backup-instance-role"
	}
	return flags
}
