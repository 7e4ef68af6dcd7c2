package objstore_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"tally/client"
	"tally/fsm"
	"tally/internal/backup/archive"
	"tally/internal/backup/objstore"
	"tally/internal/launch"
	"tally/internal/testkit/need"
	"tally/server"
)

// startSeaweedFS returns how to reach a real S3 server with the bucket "backups".
func startSeaweedFS(t *testing.T) objstore.Access {
	dir := t.TempDir()
	ports, err := launch.Nodes(dir, 3, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { runtime.KeepAlive(ports) }) // they reserve the ports
	var addresses []string
	for _, n := range ports {
		addresses = append(addresses, n.HTTPAddr, n.PeerAddr, n.RedisAddr)
	}
	keys := objstore.Keys{ID: "tally", Secret: "a secret for this test"}
	identities := fmt.Sprintf(`{"identities":[{"name":"tally","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, keys.ID, keys.Secret)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{
		"server", "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", "-master.telemetry=false", "-dir", dir, "-master.volumeSizeLimitMB", "64", "-volume.max", "20",
		"-s3", "-s3.config", filepath.Join(dir, "s3.json"), "-s3.port.iceberg", "0",
		"-s3.localSocket", filepath.Join(dir, "s3.sock"), "-filer.localSocket", filepath.Join(dir, "filer.sock"),
	}
	for i, flag := range []string{"s3.port", "s3.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"} {
		_, port, _ := net.SplitHostPort(addresses[i])
		args = append(args, "-"+flag, port)
		if service, ok := strings.CutSuffix(flag, ".port.grpc"); ok { // no flag moves this socket
			t.Cleanup(func() { _ = os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%s.sock", service, port)) })
		}
	}
	log := filepath.Join(dir, "log")
	weed, err := launch.Start(log, []string{"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY="}, "weed", args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := weed.End(syscall.SIGKILL, time.Minute); err != nil {
			t.Error(err)
		}
	})
	admin, err := minio.New(addresses[0], &minio.Options{Creds: credentials.NewStaticV4(keys.ID, keys.Secret, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	access := objstore.Access{Endpoint: "http://" + addresses[0], Keys: keys}
	store := open(t, "s3://backups", access)
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_ = admin.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{}) // the uploads show whether it exists
		// A new server creates its volumes during the first uploads, which can take 20 seconds.
		err := errors.Join(store.Put(t.Context(), "ready/1", strings.NewReader("yes")), store.Put(t.Context(), "ready/2", strings.NewReader("yes")))
		if err == nil {
			return access
		}
		if _, exited := weed.Exit(); exited || time.Now().After(deadline) {
			output, _ := os.ReadFile(log)
			t.Fatalf("SeaweedFS does not start: %v\n%s", err, output)
		}
	}
}

func TestSeaweedFS(t *testing.T) {
	need.Program(t, "weed")
	t.Parallel()
	access := startSeaweedFS(t)
	t.Run("store", func(t *testing.T) { testStore(t, open(t, "s3://backups/store", access), severalParts) })

	t.Run("a list of several pages", func(t *testing.T) {
		const count = 1001
		store := open(t, "s3://backups/many", access)
		var uploads errgroup.Group
		uploads.SetLimit(8)
		for i := range count {
			uploads.Go(func() error { return store.Put(t.Context(), fmt.Sprint("series/", i), strings.NewReader("x")) })
		}
		if err := uploads.Wait(); err != nil {
			t.Fatal(err)
		}
		if files, err := store.List(t.Context(), "series"); len(files) != count || err != nil {
			t.Errorf("got %d files, %v", len(files), err)
		}
	})

	t.Run("a wrong key or bucket is no empty archive", func(t *testing.T) {
		wrong := access
		wrong.Keys.Secret = "another"
		for _, store := range []objstore.Store{open(t, "s3://backups/store", wrong), open(t, "s3://missing/store", access)} {
			if files, err := store.List(t.Context(), ""); err == nil {
				t.Errorf("got %v", files)
			}
		}
	})

	t.Run("a node", func(t *testing.T) {
		config := server.Default()
		config.DataDir, config.HTTPAddr, config.PeerAddr = filepath.Join(t.TempDir(), "data"), "127.0.0.1:0", "127.0.0.1:0"
		config.BackupTo, config.BackupEndpoint, config.BucketKeys = "s3://backups/tally", access.Endpoint, access.Keys
		config.BackupInterval, config.Fatal = 100*time.Millisecond, func(err error) { panic(err) }
		node, err := server.Open(config)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = node.Close(context.Background()) }()
		calls, err := client.New([]string{node.HTTPURL()}, client.WithTimeout(time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = calls.Close() }()
		var revisions []uint64
		for range 3 {
			if _, err := calls.Increase(t.Context(), "post", map[string]int64{"likes": 1}); err != nil {
				t.Fatal(err)
			}
			revisions = append(revisions, node.Machine().AppliedIndex())
			for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
				status, err := calls.Cluster(t.Context())
				if err == nil && status.Archive.Revision >= revisions[len(revisions)-1] {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("the archive is behind: %+v, %v", status.Archive, err)
				}
			}
		}
		store := open(t, config.BackupTo, access)
		if reports, err := archive.Check(t.Context(), store, nil); err != nil || len(reports) != 1 || len(reports[0].Problems) > 0 {
			t.Errorf("got %+v, %v; want one series without problems", reports, err)
		}
		for i, revision := range revisions {
			state, err := archive.Read(t.Context(), store, archive.Until{Revision: revision}, nil)
			must(t, err)
			machine, backup := fsm.NewMachine(fsm.Config{}), state.Backup()
			must(t, machine.Restore(backup), backup.Close())
			if got := machine.Read("post", nil).Counters; len(got) != 1 || got[0].Value != int64(i+1) {
				t.Errorf("revision %d has %v, want %d likes", revision, got, i+1)
			}
		}
	})
}
