package bulk

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/client"
	"tally/counter"
	"tally/fsm"
)

// rehearsal is a state in this process, on which a merge shows how much memory it takes.
type rehearsal struct {
	MergeCluster // nil, because Merge.Write calls only the methods below

	mu      sync.Mutex // orders the commands
	machine *fsm.Machine
}

func newEmptyRehearsal() *rehearsal {
	r := &rehearsal{machine: fsm.NewMachine(fsm.Config{})}
	r.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: strings.Repeat("0", 32), Level: fsm.HighestLevel})
	return r
}

// measure writes a merge to the state, and returns by how many bytes the state grows.
func (r *rehearsal) measure(ctx context.Context, m Merge) uint64 {
	before := r.machine.Bytes()
	m.Cluster = r
	_, _ = m.Write(ctx, func(int, int) {}) // the real merge stops at the same refusal, and reports it
	return max(r.machine.Bytes(), before) - before
}

func (r *rehearsal) Batch(_ context.Context, operations []counter.Operation, _ ...client.CallOption) (counter.Result, error) {
	mutation := counter.Mutation{Batch: true, Operations: operations}
	applied := r.apply(fsm.Command{Type: fsm.TypeMutation, Level: fsm.LevelOf(&mutation), Mutation: mutation})
	if applied.Err != nil {
		return counter.Result{}, applied.Err
	}
	return applied.Result, nil
}

func (r *rehearsal) Contributions(_ context.Context, group, user string, keys ...string) (counter.Reading, error) {
	return r.machine.ReadContributions(group, keys, user), nil
}

func (r *rehearsal) apply(c fsm.Command) *fsm.Applied {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.TimeMs = time.Now().UnixMilli()
	entry := &raft.Log{Index: r.machine.AppliedIndex() + 1, Term: max(1, r.machine.AppliedTermCommand()), Data: c.Append(nil)}
	return r.machine.Apply(entry).(*fsm.Applied)
}
