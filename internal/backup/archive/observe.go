package archive

import (
	"context"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
)

// Observer is shown a mutation, and the state just before it. It must not change that state. The
// function that it returns, if not nil, is called when the mutation has been applied or refused.
type Observer func(state *fsm.Machine, m *counter.Mutation) (after func())

// observation has the revisions that an Observer is shown. The zero value has none.
type observation struct {
	first, last uint64
	observer    Observer
}

// Observe replays the only series in the store, and shows the mutations from revision first to last.
// What the observer has seen is complete and verified only if there is no error.
func Observe(ctx context.Context, store Store, first, last uint64, observer Observer, progress Progress) error {
	r := &reader{store: &retrying{Store: store}, progress: progress, observed: observation{first, last, observer}}
	_, err := r.readState(ctx, Until{Revision: last})
	return err
}

// isMissedBy reports whether a replay from base would begin too late.
func (o *observation) isMissedBy(base object) bool { return o.observer != nil && base.last >= o.first }

// apply applies entries to the machine, one at a time if some of them are observed.
func (o *observation) apply(machine *fsm.Machine, batch []*raft.Log) {
	if batch[0].Index > o.last || batch[len(batch)-1].Index < o.first {
		machine.ApplyBatch(batch)
		return
	}
	for i, entry := range batch {
		after := o.show(machine, entry)
		machine.ApplyBatch(batch[i : i+1])
		if after != nil {
			after()
		}
	}
}

func (o *observation) show(machine *fsm.Machine, entry *raft.Log) (after func()) {
	if entry.Type != raft.LogCommand || entry.Index < o.first || entry.Index > o.last {
		return nil
	}
	command, err := fsm.DecodeCommand(entry.Data)
	if err != nil || command.Type != fsm.TypeMutation { // the machine reports the error
		return nil
	}
	return o.observer(machine, &command.Mutation)
}
