package checker

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/journal"
)

// committedLog is the log, merged from the journals of all nodes.
type committedLog struct {
	entries  []*entry // ascending by index
	at       map[uint64]*entry
	hashes   []stateHash
	restores []restore
	kept     []uint64        // for each new cluster, the last index kept from the old one
	starts   []uint64        // the first revisions of the new clusters, ascending
	nodes    map[string]bool // nodes that have applied an entry
}

func newCommittedLog() *committedLog {
	return &committedLog{at: map[uint64]*entry{}, nodes: map[string]bool{}}
}

// entry is one command or one Raft configuration, as it was applied.
type entry struct {
	index uint64
	term  uint64
	at    time.Duration // on the clock of the history
	bytes []byte        // the command
	node  string        // the node whose journal had it first
	// answer is the journal line without the fields that differ between nodes.
	answer journal.Line

	newCluster bool // the start of a new cluster; added by joinClusters

	members []string // of a configuration
	command fsm.Command
	level   fsm.Level      // the active cluster level; set by the replay
	parts   []history.Part // of a mutation
	timeMs  int64          // log time; set by the replay
	// executed means that this was a new request and not a retry. Refusals by the state machine
	// count as executed. Set by the replay.
	executed bool
	// outcomes and code are what the client must be told according to the model, if executed.
	outcomes []history.Outcome
	code     string
}

// stateHash is a hash and its source.
type stateHash struct {
	node  string
	where string // "journal", or "status" for GET /v1/cluster
	index uint64
	hash  string
}

// restore records that a node got its state up to an index from a snapshot.
type restore struct {
	node string
	base uint64
}

// segment is a run of consecutive entries that one process applied, starting after the index base.
type segment struct {
	node       string
	base, last uint64
	lines      int
	begun      bool // the segment began with a start or restore line
	repeated   int  // how often the snapshot at base was installed again without an entry in between
}

// repeatedMax is how often a node may receive a snapshot that it already has. The leader resends a
// snapshot if the node's reply is lost.
const repeatedMax = 10

// logReader merges journals into one log.
type logReader struct {
	log      *committedLog
	result   *Result
	segments []segment
	lines    int
	began    time.Time     // start of the history's clock; zero if it is not known
	at       time.Duration // of the last entry read
}

// loadLog reads all journals of a folder. Contradictions between them are added to result. It
// returns an error for files that cannot be read or are malformed.
func loadLog(dir string, began time.Time, result *Result) (*committedLog, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no journals in %s", dir)
	}
	r := logReader{log: newCommittedLog(), result: result, began: began, at: noTime}
	for _, path := range paths {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		err = errors.Join(r.read(strings.TrimSuffix(filepath.Base(path), ".jsonl"), file), file.Close())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	r.finish()
	result.Checked = r.lines
	result.summarize("%d nodes wrote %d lines about %d entries, in %d segments", len(paths), r.lines, len(r.log.entries), len(r.segments))
	return r.log, nil
}

// read reads one journal. A malformed line is allowed if it is the last one of a killed process.
func (r *logReader) read(node string, source io.Reader) error {
	buffered := bufio.NewReaderSize(source, 1<<20)
	current := segment{node: node}
	var torn error
	for number := 1; ; number++ {
		text, err := buffered.ReadBytes('\n')
		if len(bytes.TrimSpace(text)) > 0 {
			var line journal.Line
			jsonErr := json.Unmarshal(text, &line)
			switch {
			case torn != nil && (jsonErr != nil || line.Start == 0):
				return torn
			case jsonErr != nil:
				torn = fmt.Errorf("line %d: %w", number, jsonErr)
			default:
				torn = nil
				current = r.line(current, line)
			}
		}
		if errors.Is(err, io.EOF) {
			r.end(current)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// line processes one line and returns the segment that the next line belongs to.
func (r *logReader) line(current segment, line journal.Line) segment {
	r.lines++
	switch {
	case line.Start != 0:
		r.end(current)
		return segment{node: current.node, begun: true}
	case line.NewCluster:
		r.log.kept = append(r.log.kept, current.last)
		return current
	case line.Restored != nil:
		if line.Restored.Index < current.last {
			r.result.violationAt(r.at, "%s: a snapshot set its state back from entry %d to %d", current.node, current.last, line.Restored.Index)
		}
		next := segment{node: current.node, base: line.Restored.Index, last: line.Restored.Index, begun: true}
		if current.base == next.base && current.lines == 0 {
			if next.repeated = current.repeated + 1; next.repeated == repeatedMax {
				r.result.violationAt(r.at, "%s received the snapshot at entry %d %d times in a row", current.node, next.base, repeatedMax+1)
			}
		}
		r.end(current)
		r.hash(current.node, line.Restored)
		return next
	}
	if !current.begun && current.lines == 0 {
		r.result.unknown("%s: the journal lacks the start of the process that applied entry %d", current.node, line.Index)
	}
	if line.Index <= current.last {
		r.result.violationAt(r.at, "%s: entry %d was applied after entry %d", current.node, line.Index, current.last)
	}
	current.last = line.Index
	current.lines++
	r.log.nodes[current.node] = true
	r.entry(current.node, line)
	r.hash(current.node, line.Hash)
	return current
}

func (r *logReader) end(s segment) {
	if !s.begun {
		return
	}
	r.segments = append(r.segments, s)
	if s.base > 0 {
		r.log.restores = append(r.log.restores, restore{s.node, s.base})
	}
}

func (r *logReader) hash(node string, h *counter.StateHash) {
	if h != nil {
		r.log.hashes = append(r.log.hashes, stateHash{node, "journal", h.Index, h.Hash})
	}
}

// entry adds an entry, or compares it with the one that another journal has at this index.
func (r *logReader) entry(node string, line journal.Line) {
	known := r.log.at[line.Index]
	if known == nil {
		e := newEntry(node, line)
		r.place(e)
		r.at = e.at
		if e.bytes == nil && e.members == nil {
			r.result.violationAt(r.at, "%s: entry %d is neither a command nor a configuration", node, line.Index)
		}
		r.log.at[line.Index] = e
		return
	}
	r.at = known.at
	switch {
	case known.term != line.Term || !bytes.Equal(known.bytes, line.Command) || !slices.Equal(known.members, line.Members):
		r.result.violationAt(r.at, "entry %d differs between nodes: %s has %s, %s has %s; a committed entry was lost, or the nodes disagree",
			line.Index, known.node, known, node, newEntry(node, line))
	case !sameAnswer(known.answer, line):
		r.result.violationAt(r.at, "entry %d (request %q) has the result %s on %s and %s on %s",
			line.Index, known.command.Mutation.RequestID, answerText(known.answer), known.node, answerText(line), node)
	}
}

func newEntry(node string, line journal.Line) *entry {
	e := &entry{index: line.Index, term: line.Term, node: node, answer: line, members: line.Members}
	command, err := fsm.DecodeCommand(line.Command)
	if err != nil {
		return e
	}
	e.bytes, e.command = line.Command, command
	if command.Type == fsm.TypeMutation {
		e.parts = partsOf(command.Mutation.Operations)
	}
	e.answer.Command, e.answer.Hash = nil, nil
	return e
}

// String describes the entry without its result.
func (e *entry) String() string {
	if e.members != nil {
		return fmt.Sprintf("members %v (term %d)", e.members, e.term)
	}
	return fmt.Sprintf("request %q (term %d)", e.command.Mutation.RequestID, e.term)
}

func partsOf(operations []counter.Operation) []history.Part {
	parts := make([]history.Part, len(operations))
	for i, o := range operations {
		parts[i] = history.Part{Kind: history.Kind(o.Kind.String()), Group: o.Group, Keys: o.Keys, All: o.All,
			Clamp: o.Bounds.Clamp, TTL: o.Expiry.String(), IfNone: o.Expiry.IfNone, Hold: o.Hold, ID: o.ID, Keep: o.Keep.String(),
			Existing: o.Existing || o.Whole && o.Expiry.Existing, Inherit: o.Inherit, Whole: o.Whole, Contributor: o.Contributor, Exclusive: o.Exclusive}
		if o.Bounds.HasMin {
			parts[i].Min = new(o.Bounds.Min())
		}
		if o.Bounds.HasMax {
			parts[i].Max = new(o.Bounds.Max())
		}
		for _, c := range o.Counters {
			parts[i].Counters = append(parts[i].Counters, history.Counter{Key: c.Key, Value: c.Value})
		}
		if o.Condition.Checked {
			parts[i].IfRevision = new(o.Condition.ModRevision())
		}
	}
	return parts
}

// sameAnswer reports whether two nodes got the same result for an entry.
func sameAnswer(a, b journal.Line) bool {
	same := func(x, y [][]int64) bool { return slices.EqualFunc(x, y, slices.Equal[[]int64]) }
	sameKeys := func(x, y [][]string) bool { return slices.EqualFunc(x, y, slices.Equal[[]string]) }
	return a.Revision == b.Revision && a.Code == b.Code && a.Replayed == b.Replayed && same(a.Values, b.Values) && sameKeys(a.Deleted, b.Deleted)
}

func answerText(line journal.Line) string {
	if line.Code != "" {
		return fmt.Sprintf("%s at %d (replayed: %t)", line.Code, line.Revision, line.Replayed)
	}
	return fmt.Sprintf("%v %v at %d (replayed: %t)", line.Values, line.Deleted, line.Revision, line.Replayed)
}

// finish sorts the entries and looks for entries that a process skipped. This detects a command
// that one node applied and another never did.
func (r *logReader) finish() {
	for _, e := range r.log.at {
		r.log.entries = append(r.log.entries, e)
	}
	slices.SortFunc(r.log.entries, func(a, b *entry) int { return int(int64(a.index - b.index)) })
	r.log.findStarts()
	for i, e := range r.log.entries {
		if i > 0 && e.term < r.log.entries[i-1].term && r.log.sameCluster(e.index, r.log.entries[i-1].index) {
			r.result.violationAt(e.at, "entry %d has term %d, but the earlier entry %d has term %d", e.index, e.term, r.log.entries[i-1].index, r.log.entries[i-1].term)
		}
	}
	for _, s := range r.segments {
		first, end := r.log.after(s.base), r.log.after(s.last)
		if missing := end - first - s.lines; missing > 0 {
			r.result.violationAt(r.log.timeAt(s.last), "%s applied the log up to entry %d from %d on, but skipped %d entries that others applied", s.node, s.last, s.base, missing)
		}
	}
}

// lastChange returns the index of the last request. Only expiries can follow.
func (l *committedLog) lastChange() uint64 {
	for _, e := range slices.Backward(l.entries) {
		if e.parts != nil {
			return e.index
		}
	}
	return 0
}

// after returns the position of the first entry above an index.
func (l *committedLog) after(index uint64) int {
	return sort.Search(len(l.entries), func(i int) bool { return l.entries[i].index > index })
}

// checkHashes checks that the state hashes of all nodes are equal at equal indexes.
func checkHashes(l *committedLog, h *history.History) Result {
	r := newResult("hashes")
	all := slices.Clone(l.hashes)
	for _, shown := range h.Hashes {
		all = append(all, stateHash{shown.What.Node, "status", shown.What.Index, shown.What.Hash})
	}
	first := map[uint64]stateHash{}
	compared := 0
	for _, hash := range all {
		known, found := first[hash.index]
		if !found {
			first[hash.index] = hash
			continue
		}
		compared++
		if known.hash != hash.hash {
			r.violationAt(l.timeAt(hash.index), "at entry %d, the state hash of %s (%s) is %s and that of %s (%s) is %s", hash.index, known.node, known.where, known.hash, hash.node, hash.where, hash.hash)
		}
	}
	if compared == 0 {
		r.unknown("no two hashes have the same index")
	}
	r.Checked = compared
	r.summarize("%d state hashes at %d indexes", len(all), len(first))
	return *r
}
