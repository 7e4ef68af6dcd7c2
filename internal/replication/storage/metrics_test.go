package storage_test

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/metrictest"
)

func TestMetrics(t *testing.T) { synctest.Test(t, testMetrics) }

func testMetrics(t *testing.T) {
	disk := memdisk.New()
	disk.SetFreeBytes(1 << 40)
	registry := prometheus.NewRegistry()
	config := storage.Config{NodeID: "n1", Fatal: func(error) {}, Registerer: registry}
	store, err := storage.Assemble(disk.Open(), config)
	if err != nil {
		t.Fatal(err)
	}
	mustStore(t, store.Log, entries(1, 10))
	mustStore(t, store.Log, entries(11, 20))
	if err := snapshot(store.Snapshots, 20, "twenty"); err != nil {
		t.Fatal(err)
	}
	disk.Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: syscall.ENOSPC})
	if err := snapshot(store.Snapshots, 20, "twenty"); err == nil {
		t.Fatal("the disk is full, yet a snapshot was made")
	}

	got := metrictest.All(t, registry)
	for name, want := range map[string]float64{
		"tally_storage_store_logs_seconds":           2,
		"tally_storage_store_logs_entries":           2,
		"tally_storage_errors_total create_snapshot": 1,
		"tally_storage_snapshot_bytes":               6,
		"tally_storage_log_bytes":                    float64(9*len("entry 1") + 11*len("entry 10") + 20*len("1 CRC")),
		"tally_storage_free_bytes":                   1 << 40,
	} {
		if value, ok := got[name]; !ok || value != want {
			t.Errorf("%s is %v (%v), want %v", name, value, ok, want)
		}
	}
	mustClose(t, store)
}

// TestMetricsCollide: a registry can have the metrics of one node only.
func TestMetricsCollide(t *testing.T) {
	config := storage.Config{NodeID: "n1", Fatal: func(error) {}, Registerer: prometheus.NewRegistry()}
	first, err := storage.Assemble(memdisk.New().Open(), config)
	if err != nil {
		t.Fatal(err)
	}
	if second, err := storage.Assemble(memdisk.New().Open(), config); err == nil {
		mustClose(t, second)
		t.Error("two stores in one registry")
	}
	mustStore(t, first.Log, entries(1, 1))
	if got := metrictest.All(t, config.Registerer.(*prometheus.Registry))["tally_storage_store_logs_entries"]; got != 1 {
		t.Errorf("the refused store took the first one's metrics away: %v", got)
	}
	mustClose(t, first)
}

func TestFileMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	config := fileConfig(t, filepath.Join(t.TempDir(), "data"))
	config.Registerer = registry
	store, err := storage.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, store)
	for _, name := range []string{"tally_storage_log_bytes", "tally_storage_free_bytes"} {
		if value := metrictest.All(t, registry)[name]; value <= 0 {
			t.Errorf("%s is %v", name, value)
		}
	}
}

func TestMetricsKeepTheirValuesWhileTheFileSystemHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan uint64, 1)
		defer close(free)
		free <- 7
		backing, registry := memdisk.New().Open(), prometheus.NewRegistry()
		backing.FreeBytes = func() (uint64, error) { return <-free, nil }
		store, err := storage.Assemble(backing, storage.Config{NodeID: "n1", Fatal: func(error) {}, Registerer: registry})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, store)
		for range 2 {
			if got := metrictest.Value(t, registry, "tally_storage_free_bytes"); got != 7 {
				t.Errorf("got %v", got)
			}
		}
	})
}
