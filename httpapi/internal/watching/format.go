package watching

import (
	"cmp"
	"runtime"
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/access/service"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
	"tally/internal/events/watch"
)

// watchFormat is the part of a reply that depends on what is watched. A watch of one group
// or of a prefix resumes from a position. A watch of several groups resumes from a cursor
// that also identifies the groups.
type watchFormat struct {
	cluster clusterTag       // the tag in cursors without an epoch
	epochs  *service.Service // knows the epoch of each revision
	group   string           // set for a watch of one group
	checks  *checks          // set for a watch of several groups
}

// appendID appends the id of a stream's message, from which the client resumes.
func (f *watchFormat) appendID(out []byte, revision uint64) []byte {
	epoch := clusterTag(f.epochs.EpochOf(revision))
	if f.checks != nil {
		return f.checks.appendCursor(out, revision, epoch)
	}
	return position{revision, cmp.Or(epoch, f.cluster)}.append(out)
}

// message returns the changes of a stream's next message and the position after
// them. A message never ends inside a revision.
//
// For several groups it returns all changes if there is a reset among them, because a cursor
// cannot say that some groups have had their reset and others have not.
func (f *watchFormat) message(batch *watch.Batch) ([]watch.Change, uint64) {
	changes, revision := batch.Changes, batch.Changes[0].Revision
	if f.checks != nil && service.HasReset(changes) {
		return changes, batch.Position
	}
	if other := slices.IndexFunc(changes, func(c watch.Change) bool { return c.Revision != revision }); other >= 0 {
		changes = changes[:other]
	}
	return changes, revision
}

// page returns the changes of a long poll's reply and the position after them. For a prefix, both are
// of one epoch. Clients give each change a cursor with the tag of the reply, and consumers use that as
// its ID, so it must be the same whenever the change is read.
func (f *watchFormat) page(batch *watch.Batch) ([]watch.Change, uint64) {
	changes := batch.Changes
	if f.group != "" || f.checks != nil || len(changes) == 0 {
		return changes, batch.Position
	}
	end := min(batch.Position, f.epochs.EndOfEpochAt(changes[0].Revision))
	return changes[:sort.Search(len(changes), func(i int) bool { return changes[i].Revision > end })], end
}

// appendData appends {..., "events": [...]}.
func (w *events) appendData(out []byte, changes []watch.Change, position uint64) []byte {
	if w.format.group != "" {
		out = append(opjson.AppendHead(out, w.format.group, position), `,"cursor":"`...)
	} else {
		out = append(out, `{"cursor":"`...)
	}
	out = append(w.format.appendID(out, position), `","events":[`...)
	out = w.appendChangesInTurn(out, changes)
	return append(out, "]}"...)
}

// appendChangesInTurn appends changes. The watches of a rate-limited user do this one at a time.
// One large change can wake thousands of them, and Raft would wait seconds for a processor.
func (w *events) appendChangesInTurn(out []byte, changes []watch.Change) []byte {
	if !w.watcher.Caller.UnderLimit() || len(changes) == 0 {
		return appendChanges(out, changes, w.quoted)
	}
	turn := &w.server.encodingLocks[uint8(xxhash.Sum64String(w.watcher.Caller.Principal.User))]
	turn.Lock()
	defer turn.Unlock()
	if out = appendChanges(out, changes, w.quoted); len(out) > encode.BufferBytesMax {
		runtime.Gosched() // makes the other watches wait for the lock, even with one processor
	}
	return out
}

// resume returns the position in a cursor. Groups that the cursor does not cover
// begin with a reset, as do all groups if cursor is nil.
func resume(selections []watch.Selection, cursor *string, cluster clusterTag) (position, *counter.Error) {
	decoded, covered := watchCursor{}, make([]bool, len(selections))
	if cursor != nil {
		var ok bool
		if decoded, ok = decodeWatchCursor(*cursor); !ok {
			return position{}, counter.Errorf(counter.InvalidRequest, "%s is not a cursor; send \"cursor\" of an earlier reply unchanged", hint.Shorten(*cursor))
		}
		if cluster == 0 && !decoded.checks.untagged {
			return position{}, clusterUnknown()
		}
		covered = decoded.checks.cover(selections, cluster)
	}
	for i := range selections {
		selections[i].Reset = !covered[i]
	}
	if cursor == nil || decoded.checks.untagged {
		return position{revision: decoded.revision}, nil
	}
	return position{decoded.revision, cmp.Or(decoded.epoch, cluster)}, nil
}
