package members

import (
	"testing"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/storage"
)

// A node whose leader cannot call itself keeps the placeholder of its restore, although it serves.
func TestUpgradeStopsOnlyARestoredNodeThatHasNeverServed(t *testing.T) {
	const start = 1 << 50
	term := fsm.Command{Type: fsm.TypeTerm, ClusterID: "own"}
	write := fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{{Kind: counter.Increase, Group: "g"}}}}
	const waits, hasServed = `{}`, `{"waitEnded":true}`
	for name, c := range map[string]struct {
		record, earlier string // Lifecycle2 and Lifecycle1
		log             []fsm.Command
		snapshot        uint64
		want            message.StopCause
	}{
		"never started":                  {want: message.StopUndeclared},
		"waiting in 0.23.0":              {log: []fsm.Command{term}, want: message.StopUndeclared},
		"waiting in 0.24.0":              {earlier: waits, log: []fsm.Command{term}, want: message.StopUndeclared},
		"a write in 0.23.0":              {log: []fsm.Command{term, write}},
		"a snapshot in 0.23.0":           {snapshot: 9},
		"serving in 0.24.0":              {earlier: hasServed},
		"waiting after a rollback":       {record: `{"stopped":{"cause":"refused"}}`, earlier: waits, want: message.StopRefused},
		"refused, and then rolled back":  {record: `{"stopped":{"cause":"refused"}}`, earlier: hasServed},
		"upgraded, and then rolled back": {record: `{"stopped":{"cause":"undeclared"}}`, earlier: hasServed},
		"replaced, and then rolled back": {record: `{"stopped":{"cause":"replaced"}}`, earlier: hasServed, want: message.StopReplaced},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			memory, servers := raft.NewInmemStore(), []raft.Server{{ID: "n1", Address: "n1"}}
			store := &storage.Store{Log: memory, Stable: memory, Snapshots: raft.NewInmemSnapshotStore()}
			_, transport := raft.NewInmemTransport("n1")
			_, err := store.Snapshots.Create(raft.SnapshotVersionMax, start+c.snapshot, 1, raft.Configuration{Servers: servers}, start, transport)
			must(err)
			for i, command := range c.log {
				must(memory.StoreLog(&raft.Log{Index: start + 1 + uint64(i), Type: raft.LogCommand, Data: command.Append(nil)}))
			}
			must(memory.Set(recordKey, []byte(c.record)))
			must(memory.Set(earlierRecordKey, []byte(c.earlier)))
			facts := lifecycle.Facts{ID: "n1", LastIndex: start, Servers: servers}
			for range 2 { // the second start reads what the first has saved
				record, err := beginRecord(store, facts)
				must(err)
				var got message.StopCause
				if record.Stopped != nil {
					got = record.Stopped.Cause
				}
				if got != c.want || c.want == "" && !record.Served {
					t.Errorf("the record is %s, want the cause %q", message.ToJSON(record), c.want)
				}
			}
		})
	}
}
