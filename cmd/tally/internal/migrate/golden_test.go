package migrate

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"go.etcd.io/bbolt"
)

// testdata has the files of a single node of commit 5a8013e. entries.hex has the values in its
// log.bolt, one on each line. Its snapshot is of entry 10. answers lists the changes.
const (
	goldenSnapshot = "snapshots/2-10-1798266238840"
	goldenEntries  = 12
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func golden(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	return data
}

func goldenLines(t testing.TB, name string) (lines [][]byte) {
	t.Helper()
	for line := range strings.FieldsSeq(string(golden(t, name))) {
		data, err := hex.DecodeString(line)
		must(t, err)
		lines = append(lines, data)
	}
	return lines
}

func goldenState(t testing.TB) (state []byte) {
	for _, line := range goldenLines(t, "snapshot.hex") {
		state = append(state, line...)
	}
	return state
}

// layout says which parts of testdata an old directory has.
type layout struct {
	wal      bool
	snapshot bool
	first    int // the first entry of the log
}

// write creates an old data directory.
func (l layout) write(t testing.TB) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	must(t, os.MkdirAll(filepath.Join(dir, "snapshots"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "node.json"), golden(t, "node.json"), 0o600))
	if l.snapshot {
		must(t, os.Mkdir(filepath.Join(dir, goldenSnapshot), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, goldenSnapshot, "meta.json"), golden(t, "meta.json"), 0o600))
		must(t, os.WriteFile(filepath.Join(dir, goldenSnapshot, "state.bin"), goldenState(t), 0o600))
	}
	identity, err := readIdentity(dir)
	must(t, err)
	path := filepath.Join(dir, "log.bolt")
	writeBolt(t, filepath.Join(dir, "stable.bolt"), identity.Incarnation, 0, nil)
	writeBolt(t, path, identity.Incarnation, l.first, goldenLines(t, "entries.hex")[l.first-1:])
	if !l.wal {
		return dir
	}
	from, err := raftboltdb.NewBoltStore(path)
	must(t, err)
	must(t, os.Mkdir(filepath.Join(dir, "log.wal"), 0o700))
	list := &metadb.BoltMetaDB{}
	to, err := wal.Open(filepath.Join(dir, "log.wal"), wal.WithMetaStore(list), wal.WithSegmentSize(16<<10), wal.WithLogger(hclog.NewNullLogger()))
	must(t, err)
	for index := l.first; index <= goldenEntries; index++ {
		var entry raft.Log
		must(t, from.GetLog(uint64(index), &entry))
		must(t, to.StoreLog(&entry))
	}
	must(t, errors.Join(to.Set([]byte("Incarnation"), []byte(identity.Incarnation)), to.Close(), list.Close(), from.Close(), os.Remove(path)))
	return dir
}

// writeBolt creates a bolt file of the old format, or adds entries to one.
func writeBolt(t testing.TB, path, incarnation string, first int, entries [][]byte) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true, NoSync: true, NoGrowSync: true})
	must(t, err)
	must(t, db.Update(func(tx *bbolt.Tx) error {
		logs, err := tx.CreateBucketIfNotExists([]byte("logs"))
		must(t, err)
		conf, err := tx.CreateBucketIfNotExists([]byte("conf"))
		must(t, err)
		for i, entry := range entries {
			must(t, logs.Put(binary.BigEndian.AppendUint64(nil, uint64(first+i)), entry))
		}
		return conf.Put([]byte("Incarnation"), []byte(incarnation))
	}))
	must(t, db.Close())
}

// goldenLog returns the whole log.
func goldenLog(t testing.TB) raft.LogStore {
	t.Helper()
	log, err := openBolt(filepath.Join(layout{first: 1}.write(t), "log.bolt"))
	must(t, err)
	t.Cleanup(func() { must(t, log.Close()) })
	return log
}
