package history

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
)

// The survivor has files up to revision 2000. Its log ends before, within or after them.
func TestHandOver(t *testing.T) {
	const newStart = 1 << 40
	for _, last := range []uint64{700, 1000, 1000 + blockEventsMax, 1700, 2000, 2100} {
		old := start(t, Config{}, nil)
		old.apply(1000)
		old.Sync(t.Context())
		old.apply(2000)
		old.Close(t.Context())
		files, survivor := old.config.Files, new(node)
		config := Config{Files: files, ClusterID: "c1", Retention: old.config.Retention, BytesMax: 1 << 40, Logger: hclog.NewNullLogger(),
			LogTimeMs: func() int64 { return startMs + int64(survivor.applied.Load()) }}
		var err error
		if survivor.History, err = Open(config); err != nil {
			t.Fatal(err)
		}
		survivor.restore(500)
		survivor.apply(last)
		if err := survivor.HandOver("c2", last, newStart); err != nil {
			t.Fatal(err)
		}
		if sizes, _ := files.List(); len(sizes) < 4 {
			t.Errorf("at %d: the old cluster has lost files: %v", last, sizes)
		}

		n := start(t, Config{Files: files, ClusterID: "c2"}, nil)
		n.applied.Store(last)
		n.Restored(newStart)
		n.mustCheck(t, 0)
		if events, upTo, err := n.Read(last, ""); len(events) > 0 || upTo != newStart || err != nil {
			t.Errorf("after %d follow %d events up to %d: %v", last, len(events), upTo, err)
		}
		empty := start(t, Config{ClusterID: "c2"}, n)
		empty.restore(newStart)
		for _, member := range []*node{n, empty} {
			if _, _, err := member.Read(last+1, ""); !errors.Is(err, counter.PositionTooOld) {
				t.Errorf("after %d, which is lost: %v", last+1, err)
			}
		}
	}
}
