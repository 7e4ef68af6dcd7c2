package server

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"tally/fsm"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/internal/system/filemode"
)

// The smallest allowed BackupInterval and BackupKeep.
const (
	backupIntervalMin = 100 * time.Millisecond
	backupKeepMin     = 10 * time.Second
)

// BucketKeys are the credentials for a bucket.
type BucketKeys = objstore.Keys

func (c *Config) validateArchive() error {
	if objstore.IsURL(c.RestoreFrom) {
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
	store, err := objstore.Open(location, objstore.Access{
		Endpoint: c.BackupEndpoint, Region: c.BackupRegion, URLStyle: c.BackupURLStyle, Keys: c.BucketKeys, InstanceRole: c.BackupInstanceRole,
		Encryption: c.BackupEncryption,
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
	if c := &n.config; c.BackupEndpoint != "" && !objstore.IsURL(c.BackupTo) && !objstore.IsURL(c.RestoreFrom) {
		c.Logger.Warn("--backup-to is a local directory, so --backup-endpoint has no effect; for a bucket, write s3://BUCKET/PREFIX", "archive", c.BackupTo)
	}
	n.archive, err = archive.NewWriter(archive.Config{
		Store: store, Location: n.config.BackupTo, Interval: n.config.BackupInterval, Keep: n.config.BackupKeep,
		DataDir: n.config.DataDir, RestoreFlags: n.config.restoreFlags() + n.config.bucketFlags(), Records: n.storage.Stable,
		Machine: n.machine, Log: n.storage.Log, Logger: n.config.Logger.Named("archive"), Registerer: n.config.Metrics,
	})
	return err
}

// openRestoreFrom returns the backup in RestoreFrom, and warns if BackupTo has a newer state.
func (c *Config) openRestoreFrom(ctx context.Context) (io.ReadCloser, error) {
	backup, err := c.openBackup(ctx)
	if err != nil || c.BackupTo == "" {
		return backup, filemode.Explain(err)
	}
	var beginning bytes.Buffer
	if _, revision, err := fsm.Identify(io.TeeReader(backup, &beginning)); err == nil { // else the restore fails
		if err := c.warnOfNewerArchive(ctx, revision); err != nil {
			c.Logger.Warn("cannot check whether the archive in --backup-to has newer data than --restore-from; the restore continues, so make sure that --restore-from names the backup that you want", "archive", c.BackupTo, "error", err)
		}
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&beginning, backup), backup}, nil
}

// warnOfNewerArchive compares revisions, which also grow from one restored cluster to the next.
func (c *Config) warnOfNewerArchive(ctx context.Context, restored uint64) error {
	store, err := c.openStore(c.BackupTo)
	if err != nil {
		return err
	}
	series, end, err := archive.Newest(ctx, store)
	if end.Revision > restored {
		c.Logger.Warn("restoring an older state than the archive has; if you did not intend that, stop the nodes, empty their data directories, and set --restore-from to the archive's newer folder (series)",
			"restore-from", c.RestoreFrom, "revision", restored, "newer", c.BackupTo+"/"+series, "until", end.String())
	}
	return err
}

// openBackup opens RestoreFrom, which is a file or the newest state of an archive.
func (c *Config) openBackup(ctx context.Context) (io.ReadCloser, error) {
	if !archive.IsArchive(c.RestoreFrom) {
		return os.Open(c.RestoreFrom)
	}
	store, err := c.openStore(c.RestoreFrom)
	if err != nil {
		return nil, err
	}
	state, err := archive.Read(ctx, store, archive.Until{}, nil)
	if err != nil {
		return nil, err
	}
	return state.Backup(), nil
}
