package watching

import (
	"runtime"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/hint"
	"tally/service"
	"tally/watch"
)

// watchFormat is the part of a reply that depends on what is watched. A watch of one group
// or of a prefix resumes from a position. A watch of several groups resumes from a cursor
// that also identifies the groups.
type watchFormat interface {
	// appendHead appends the beginning of a reply, up to its events.
	appendHead(out []byte, revision uint64) []byte
	// appendID appends the id of a stream's message, from which the client resumes.
	appendID(out []byte, revision uint64) []byte
	// message returns the changes of a stream's next message and the position after
	// them. A message never ends inside a revision.
	message(batch *watch.Batch) ([]watch.Change, uint64)
}

// appendData appends {..., "events": [...]}.
func (w *Reply) appendData(out []byte, changes []watch.Change, position uint64) []byte {
	out = w.format.appendHead(out, position)
	out = append(out, `"events":[`...)
	out = w.appendChangesInTurn(out, changes)
	return append(out, "]}"...)
}

// appendChangesInTurn appends changes. The watches of a rate-limited user do this one at a time.
// One large change can wake thousands of them, and Raft would wait seconds for a processor.
func (w *Reply) appendChangesInTurn(out []byte, changes []watch.Change) []byte {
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

// appendMessage appends the fields id and data, and the empty line that ends a
// message. The JSON has no line breaks.
func (w *Reply) appendMessage(out []byte, changes []watch.Change, position uint64) []byte {
	out = append(out, "id: "...)
	out = w.format.appendID(out, position)
	out = append(out, "\ndata: "...)
	out = w.appendData(out, changes, position)
	return append(out, "\n\n"...)
}

// firstRevision returns the leading changes that share a revision, and that revision.
func firstRevision(changes []watch.Change) ([]watch.Change, uint64) {
	revision := changes[0].Revision
	other := slices.IndexFunc(changes, func(c watch.Change) bool { return c.Revision != revision })
	if other < 0 {
		return changes, revision
	}
	return changes[:other], revision
}

// oneGroup is the format for one group.
type oneGroup struct {
	group   string
	cluster clusterTag
}

func (f *oneGroup) appendHead(out []byte, revision uint64) []byte {
	out = append(out, `{"group":`...)
	out = encode.AppendString(out, f.group)
	out = append(out, `,"revision":`...)
	out = strconv.AppendUint(out, revision, 10)
	out = append(out, `,"cursor":"`...)
	out = f.appendID(out, revision)
	return append(out, `",`...)
}

func (f *oneGroup) appendID(out []byte, revision uint64) []byte {
	return position{revision, f.cluster}.append(out)
}

func (f *oneGroup) message(batch *watch.Batch) ([]watch.Change, uint64) {
	return firstRevision(batch.Changes)
}

// prefixFormat is the format for all groups with a prefix.
type prefixFormat struct{ cluster clusterTag }

func (f prefixFormat) appendHead(out []byte, revision uint64) []byte {
	out = append(out, `{"cursor":"`...)
	out = f.appendID(out, revision)
	return append(out, `",`...)
}

func (f prefixFormat) appendID(out []byte, revision uint64) []byte {
	return position{revision, f.cluster}.append(out)
}

func (prefixFormat) message(batch *watch.Batch) ([]watch.Change, uint64) {
	return firstRevision(batch.Changes)
}

// manyGroups is the format for several groups.
type manyGroups struct{ checks checks }

// resume returns the revision in a cursor. Groups that the cursor does not cover
// begin with a reset, as do all groups if cursor is nil.
func resume(selections []watch.Selection, cursor *string, cluster clusterTag) (uint64, *counter.Error) {
	decoded, covered := watchCursor{}, make([]bool, len(selections))
	if cursor != nil {
		var ok bool
		if decoded, ok = decodeWatchCursor(*cursor); !ok {
			return 0, counter.Errorf(counter.InvalidRequest, "%s is not a cursor; send \"cursor\" of an earlier reply unchanged", hint.Shorten(*cursor))
		}
		if cluster == 0 && !decoded.checks.untagged {
			return 0, clusterUnknown()
		}
		covered = decoded.checks.cover(selections, cluster)
	}
	for i := range selections {
		selections[i].Reset = !covered[i]
	}
	return decoded.revision, nil
}

func (f *manyGroups) appendHead(out []byte, revision uint64) []byte {
	out = append(out, `{"cursor":"`...)
	out = f.appendID(out, revision)
	return append(out, `",`...)
}

func (f *manyGroups) appendID(out []byte, revision uint64) []byte {
	return f.checks.appendCursor(out, revision)
}

// message returns all changes if there is a reset among them, because a cursor
// cannot say that some groups have had their reset and others have not.
func (f *manyGroups) message(batch *watch.Batch) ([]watch.Change, uint64) {
	if service.HasReset(batch.Changes) {
		return batch.Changes, batch.Position
	}
	return firstRevision(batch.Changes)
}
