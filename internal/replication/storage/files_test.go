package storage_test

import (
	"errors"
	"io/fs"
	"maps"
	"testing"

	"tally/internal/replication/storage"
	"tally/internal/testkit/memdisk"
)

func TestFilesOnDiskAndInMemory(t *testing.T) {
	store, err := storage.Open(storage.Config{Dir: t.TempDir(), NodeID: "n1", Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	for name, files := range map[string]storage.Files{"disk": store.History, "memory": memdisk.New().Open().History} {
		if sizes, err := files.List(); err != nil || len(sizes) > 0 {
			t.Errorf("%s: at first %v, %v", name, sizes, err)
		}
		if err := errors.Join(files.Write("a", []byte("hello")), files.Write("b", []byte("x")), files.Remove("b"), files.Remove("b")); err != nil {
			t.Fatal(err)
		}
		if sizes, err := files.List(); err != nil || !maps.Equal(sizes, map[string]int64{"a": 5}) {
			t.Errorf("%s: %v, %v", name, sizes, err)
		}
		for offset, want := range map[int64]string{0: "hel", 3: "lo", 9: ""} {
			if got, err := files.Read("a", offset, 3); err != nil || string(got) != want {
				t.Errorf("%s: at %d: %q, %v", name, offset, got, err)
			}
		}
		if _, err := files.Read("b", 0, 1); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: a removed file: %v", name, err)
		}
	}
}
