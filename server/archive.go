package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"tally/internal/archive"
)

// The smallest allowed BackupInterval and BackupKeep.
const (
	backupIntervalMin = 100 * time.Millisecond
	backupKeepMin     = 10 * time.Second
)

// BucketKeys are the credentials for a bucket.
type BucketKeys = archive.Keys

func (c *Config) validateArchive() error {
	if archive.IsURL(c.RestoreFrom) {
		if _, err := c.openStore(c.RestoreFrom); err != nil {
			return fmt.Errorf("restore-from: %w", err)
		}
	}
	if c.BackupTo == "" {
		return nil
	}
	if c.BackupInterval < backupIntervalMin {
		return fmt.Errorf("backup-interval %v is too short; use at least %v", c.BackupInterval, backupIntervalMin)
	}
	if least := max(backupKeepMin, c.BackupInterval); c.BackupKeep < least {
		return fmt.Errorf("backup-keep %v is too short; use at least %v", c.BackupKeep, least)
	}
	if _, err := c.openStore(c.BackupTo); err != nil {
		return fmt.Errorf("backup-to: %w", err)
	}
	return nil
}

func (c *Config) openStore(location string) (archive.Store, error) {
	store, err := archive.Open(location, archive.Access{
		Endpoint: c.BackupEndpoint, Region: c.BackupRegion, Keys: c.BucketKeys, InstanceRole: c.BackupInstanceRole,
		// An archive on the node's own disk must stop growing before the node refuses changes.
		ReserveBytes: 2 * min(cmp.Or(c.DiskReserveBytes, Default().DiskReserveBytes), 1<<60),
	})
	if err != nil {
		return nil, err
	}
	return between(c.Between.Archive, store), nil
}

// openArchive sets n.archive, if the node has one.
func (n *Node) openArchive() error {
	if n.config.BackupTo == "" {
		return archive.RegisterOff(n.config.Metrics)
	}
	store, err := n.config.openStore(n.config.BackupTo)
	if err != nil {
		return err
	}
	n.archive, err = archive.NewWriter(archive.Config{
		Store: store, Location: n.config.BackupTo, Interval: n.config.BackupInterval, Keep: n.config.BackupKeep,
		Machine: n.machine, Log: n.storage.Log, Logger: n.config.Logger.Named("archive"), Registerer: n.config.Metrics,
	})
	return err
}

// openRestoreFrom returns the backup in RestoreFrom, which is a file or the newest state of an archive.
func (c *Config) openRestoreFrom(ctx context.Context) (io.ReadCloser, error) {
	if !archive.IsArchive(c.RestoreFrom) {
		return os.Open(c.RestoreFrom)
	}
	store, err := c.openStore(c.RestoreFrom)
	if err != nil {
		return nil, err
	}
	state, err := archive.Read(ctx, store, archive.Until{})
	if err != nil {
		return nil, err
	}
	return state.Backup(), nil
}
