package history

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"tally/counter"
	"tally/internal/replication/deadline"
)

// others asks the histories of the other members.
type others struct {
	cluster   Cluster // set by Start
	deadlines deadline.Set
	life      context.Context
	helper    atomic.Pointer[string] // the member that had the last block; it is asked first
}

// ask sends a question to a member. One without a history has no segment.
func (o *others) ask(id string, q question) (a answer, err error) {
	ctx, cancel := context.WithTimeout(o.life, o.deadlines.History())
	defer cancel()
	request, _ := json.Marshal(q) // cannot fail
	reply, err := o.cluster.AskHistory(ctx, id, request)
	if err == nil && reply != nil {
		err = json.Unmarshal(reply, &a)
	}
	return a, err
}

// borrow returns the block that follows position from one of the members. If none has it, found is
// false. The error says that one may have it, or that a recovery has lost it. expired means that a
// member which does not answer would have deleted it by now.
func (o *others) borrow(ids []string, a axis, position uint64, expired bool) (_ block, found bool, unsure error) {
	if helper := o.helper.Load(); helper != nil {
		if at := slices.Index(ids, *helper); at > 0 {
			ids = slices.Concat(ids[at:], ids[:at])
		}
	}
	for _, id := range ids {
		reply, err := o.ask(id, question{Axis: a, Position: position, Block: true})
		if lost := reply.segment().checkKept(a, position); lost != nil {
			return block{}, false, lost
		}
		switch {
		case err == nil && reply.End[a] > position:
			o.helper.Store(&id)
			return block{reply.End, reply.Events}, true, nil
		case err == nil && reply.segment().covers(a, position): // it cannot read the block
			unsure = retryLater("this node does not have %s, but %s does", lacking(a, position), id)
		case (err != nil || reply.Behind) && !expired && unsure == nil:
			unsure = retryLater("this node does not have %s, and cannot learn yet whether %s does", lacking(a, position), id)
		}
	}
	return block{}, false, unsure
}

// lacking describes the events after a position.
func lacking(a axis, position uint64) string {
	if a == timeMs {
		return "all changes since " + counter.TimeText(int64(position+1))
	}
	return fmt.Sprintf("the changes after revision %d", position)
}

// Remote is the watch.History of a node that keeps none. It reads from the members that do.
type Remote struct {
	others
	keepers func() []string
}

// Start must be called before Read and Seek. keepers returns the members that have a history.
func (r *Remote) Start(cluster Cluster, keepers func() []string, deadlines deadline.Set) {
	r.cluster, r.life, r.keepers = cluster, context.Background(), keepers
	r.deadlines = deadlines
}

// Publish implements watch.History.
func (*Remote) Publish(uint64, []counter.Event) {}

// Restored implements watch.History.
func (*Remote) Restored(uint64) {}

// Read implements watch.History.
func (r *Remote) Read(position uint64, prefix string) ([]counter.Event, uint64, error) {
	return readFunc(r.read).after(position, prefix)
}

// Seek implements watch.History.
func (r *Remote) Seek(since time.Time) (uint64, error) { return readFunc(r.read).seek(since) }

func (r *Remote) read(a axis, position uint64, wanted func(*counter.Event) bool) ([]counter.Event, mark, error) {
	b, found, err := r.borrow(r.keepers(), a, position, false)
	if found {
		return b.decodeBorrowed(wanted)
	}
	if err == nil {
		err = counter.Errorf(counter.PositionTooOld, "this node does not have %s; list the groups again, and watch from the new position; "+
			"nodes that run with --history keep changes on disk", lacking(a, position))
	}
	return nil, mark{}, err
}
