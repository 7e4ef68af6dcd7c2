// Package olddata keeps nodes out of the cluster whose data is lost, old or copied.
package olddata

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
)

// Check keeps members with an older copy of their data out of the cluster. Such a copy comes
// from a backup or from a snapshot of a virtual machine. The member has forgotten votes and changes
// that the cluster relies on, and Raft cannot notice that. Each node therefore records the progress
// of every member (see Record). Data is checked against these records in three places:
//
//   - Open: a node compares its data with its own record when it starts.
//   - AdmitProcess: every node compares the data with which another one has started, and
//     refuses it. The refused node marks its data as unusable (stop).
//   - CheckSelf: a running node compares itself with the records of the others, because
//     the snapshot of a virtual machine can restore an earlier state of the process.
//
// An old copy goes undetected if it is at least as new as the records. If the cluster loses entries
// as a result, the nodes that have applied those entries stop (see AppliedLog and CheckLeader).
type Check struct {
	fatal    func(error)
	raft     *raftnode.Node
	Port     *peer.Port
	identity *Identity
	records  *records
	Found    peer.Progress // progress of the data directory at startup
}

// RecordsInterval is how often a node saves its records, if they have changed.
const RecordsInterval = 5 * time.Second

// ErrNotAdmitted is cluster.ErrNotAdmitted.
var ErrNotAdmitted = errors.New("this node cannot become a member")

// recordsKey is the key under which the stable store holds the members' records as JSON. Unlike the
// identity file, the stable store can be written while the disk is full.
var recordsKey = []byte("Members")

// Record is the furthest progress that a member is known to have made. Index refers to an applied
// entry, so the member must have all entries up to Index in its log or a snapshot.
type Record struct {
	peer.Progress
	PeerAddr string `json:"peerAddr,omitempty"` // address of the most recently admitted process
}

// missingFrom describes how data falls short of the recorded progress r. It returns "" if data is
// at least as new as r.
//
// A crash or power failure cannot cause a shortfall, because a node persists its start count, term
// and entries before it reports them. A leader may lose entries that it has sent, but none that it
// has applied; see package asynclog.
func (r Record) missingFrom(data peer.Progress) string {
	switch {
	case data.Starts < r.Starts || data.Starts == r.Starts && data.StartID != r.StartID:
		return fmt.Sprintf("start %d of the node was already made with newer data", data.Starts)
	case data.Term < r.Term:
		return fmt.Sprintf("it ends in term %d, and the node had reached term %d", data.Term, r.Term)
	case data.Index < r.Index:
		return fmt.Sprintf("it ends at entry %d, and the node had applied entry %d", data.Index, r.Index)
	}
	return ""
}

// outdated returns the error for a node whose data is older than its record.
func outdated(nodeID, missing string) error {
	return fmt.Errorf("%w: %s. %s may have forgotten votes and changes: remove %s from the cluster, then join the node under a new ID with an empty data directory",
		peer.ErrOutdated, missing, nodeID, nodeID)
}

// records has a record of each member, including this node.
type records struct {
	store raft.StableStore

	mu      sync.Mutex
	byNode  map[string]Record
	saved   map[string]Record // contents of byNode at the last save
	savedAt time.Time
}

// ReadRecords returns the saved records, by node ID.
func ReadRecords(store raft.StableStore) (map[string]Record, error) {
	byNode := map[string]Record{}
	data, err := store.Get(recordsKey)
	if err == nil {
		err = json.Unmarshal(data, &byNode)
	}
	if err != nil && !errors.Is(err, storage.ErrKeyNotFound) {
		return nil, fmt.Errorf("records of the members: %w", err)
	}
	return byNode, nil
}

func (r *records) get(id string) Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[id]
}

// raise updates the record of a node with newer values. It ignores older ones, because
// messages of an earlier process may arrive late.
func (r *records) raise(id string, seen Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.byNode[id]
	if seen.Starts > known.Starts {
		known.Starts, known.StartID = seen.Starts, seen.StartID
	}
	known.Term, known.Index = max(known.Term, seen.Term), max(known.Index, seen.Index)
	known.PeerAddr = cmp.Or(seen.PeerAddr, known.PeerAddr)
	r.byNode[id] = known
}

// save persists the records if they have changed and at least interval has passed since the last
// save.
func (r *records) save(interval time.Duration) error {
	r.mu.Lock()
	if time.Since(r.savedAt) < interval || maps.Equal(r.byNode, r.saved) {
		r.mu.Unlock()
		return nil
	}
	r.saved, r.savedAt = maps.Clone(r.byNode), time.Now()
	data, err := json.Marshal(r.saved)
	r.mu.Unlock()
	if err == nil {
		err = r.store.Set(recordsKey, data)
	}
	if err != nil {
		return fmt.Errorf("records of the members: %w", err)
	}
	return nil
}

// Open compares this node's data with its own record and increments the start count.
func Open(store *storage.Store, raft *raftnode.Node, identity *Identity, fatal func(error)) (*Check, error) {
	if err := finishBootstrap(store); err != nil {
		return nil, err
	}
	byNode, err := ReadRecords(store.Stable)
	if err != nil {
		return nil, err
	}
	records := &records{store: store.Stable, byNode: byNode, saved: maps.Clone(byNode)}
	known := records.get(raft.ID)
	found := peer.Progress{StartID: NewID(), Starts: known.Starts + 1}
	if found.Term, found.Index, err = endOfData(store); err != nil {
		return nil, err
	}
	if missing := known.missingFrom(found); missing != "" {
		return nil, fmt.Errorf("%w: %w", storage.ErrDamaged, outdated(raft.ID, missing))
	}
	if err := checkLastTerm(store.Log, raft.ID, found.Term); err != nil {
		return nil, err
	}
	records.raise(raft.ID, Record{StartID: found.StartID, Starts: found.Starts})
	return &Check{fatal: fatal, raft: raft, identity: identity, records: records, Found: found}, records.save(0)
}

// finishBootstrap resets the term after an interrupted bootstrap, so that it can be
// repeated. The library writes term 1 and then the first entry. If it finds a term
// without an entry, it refuses to bootstrap. Term 1 never comes from an election, because
// the first election has term 2.
func finishBootstrap(store *storage.Store) error {
	term, last, err := endOfData(store)
	if err != nil || term != 1 || last > 0 {
		return err
	}
	return store.Stable.SetUint64(CurrentTermKey, 0)
}

// CurrentTermKey is the stable store key under which Raft saves the current term.
var CurrentTermKey = []byte("CurrentTerm")

// checkLastTerm returns an error if the newest log entry has a later term than the node. Raft saves
// a term before its entries, so one of the two is damaged. With such an entry, a node that lacks
// acknowledged changes could win an election.
func checkLastTerm(log raft.LogStore, nodeID string, term uint64) error {
	last, err := log.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	var entry raft.Log
	if err := log.GetLog(last, &entry); err != nil || entry.Term <= term {
		return err
	}
	return fmt.Errorf("%w: %w", storage.ErrDamaged,
		outdated(nodeID, fmt.Sprintf("it ends in term %d, and log entry %d has term %d", term, last, entry.Term)))
}

// CheckRestored returns an error if Raft has restored less than the data directory
// contains. If the newest snapshot cannot be read, the library uses an older one, even if
// there is a gap between it and the log.
func (d *Check) CheckRestored() error {
	if last := d.raft.LastIndex(); last < d.Found.Index {
		return fmt.Errorf("%w: its newest snapshot cannot be read: %w", storage.ErrDamaged,
			outdated(d.raft.ID, fmt.Sprintf("it ends at entry %d, and had entry %d", last, d.Found.Index)))
	}
	return nil
}

// endOfData returns the term in the store and the index of the last entry that is
// in the log or in a snapshot.
func endOfData(store *storage.Store) (term, index uint64, err error) {
	term, err = store.Stable.GetUint64(CurrentTermKey)
	if err != nil && !errors.Is(err, storage.ErrKeyNotFound) {
		return 0, 0, err
	}
	if index, err = store.Log.LastIndex(); err != nil {
		return 0, 0, err
	}
	snapshots, err := store.Snapshots.List()
	if len(snapshots) > 0 {
		index = max(index, snapshots[0].Index)
	}
	return term, index, err
}

// Applied returns this node's progress up to the last entry that it has applied.
func (d *Check) Applied() peer.Progress {
	return peer.Progress{StartID: d.Found.StartID, Starts: d.Found.Starts, Term: d.raft.CurrentTerm(), Index: d.raft.Machine.AppliedIndex()}
}

// Record records the progress that a member reports, and returns its progress on record before.
func (d *Check) Record(id string, progress peer.Progress) peer.Progress {
	known := d.records.get(id).Progress
	d.records.raise(id, Record{Progress: progress})
	return known
}

// SaveRecords records the progress of this node. It saves all records if at least interval has
// passed since the last save.
func (d *Check) SaveRecords(interval time.Duration) error {
	d.records.raise(d.raft.ID, Record{Progress: d.Applied()})
	return d.records.save(interval)
}

// AdmitProcess returns an error if a member's process runs on outdated data or on a copy of another
// process's data. Two processes with the same data would both vote and acknowledge changes, and the
// cluster would count them as one member.
//
// A new process is admitted only if the previous one no longer answers at its address.
// After a restart in the same place, the new process itself answers there.
func (d *Check) AdmitProcess(hello peer.Hello) error {
	server, isMember := d.raft.Server(hello.NodeID)
	last := d.records.get(hello.NodeID)
	// A former member may return with its data, so its record still counts.
	if !isMember && last.Starts == 0 || last.StartID == hello.StartID {
		return nil
	}
	address := cmp.Or(last.PeerAddr, string(server.Address), hello.PeerAddr)
	// If the member has moved and its old machine is gone, each node waits for this timeout once.
	missing, timeout := last.missingFrom(hello.Progress), d.raft.Deadlines.Dial()
	if missing != "" {
		// The process is refused in any case. It must get the reason before its request times out.
		timeout = d.raft.Deadlines.Exchange() / 2
	}
	ctx, cancel := context.WithTimeout(d.raft.Tasks.Ctx, timeout)
	defer cancel()
	found, err := d.Port.Identify(ctx, address)
	if err == nil && found.Incarnation == hello.Incarnation && found.StartID != hello.StartID {
		return fmt.Errorf("another process runs on a copy of the data directory of %s, at %s; stop one of them, and start a new node with an empty data directory and an ID of its own",
			hello.NodeID, address)
	}
	if missing != "" {
		return outdated(hello.NodeID, missing)
	}
	admitted := Record{Progress: hello.Progress, PeerAddr: hello.PeerAddr}
	admitted.Index = 0 // do not record the index: the last entries may be uncommitted
	d.records.raise(hello.NodeID, admitted)
	return nil
}

// CheckSelf stops this node if it is behind known, the progress that another member has recorded
// for it.
func (d *Check) CheckSelf(known peer.Progress) {
	now := d.Applied()
	now.Index = max(now.Index, d.raft.LastIndex())
	if missing := (Record{Progress: known}).missingFrom(now); missing != "" {
		d.stop(outdated(d.raft.ID, missing).Error())
	}
}

// Refused stops this node if another one refuses it because of old data.
func (d *Check) Refused(refusal *peer.RefusedError) {
	if refusal.Outdated {
		d.stop(refusal.Reason)
	}
}

// stop ends this node and prevents it from starting with this data again.
func (d *Check) stop(reason string) {
	err := d.identity.markUnusable(reason)
	d.fatal(errors.Join(fmt.Errorf("%w: %s", ErrNotAdmitted, reason), err))
}

// LastApplied returns the highest index that this node is known to have applied, including before a
// restart.
func (d *Check) LastApplied() uint64 {
	return max(d.records.get(d.raft.ID).Index, d.raft.Machine.AppliedIndex())
}

// CheckLeader stops this node if the leader lacks entries that this node has applied. The arguments
// are this node's applied index and its term at that time. A leader of that term or a later one
// must have all of those entries.
//
// Raft misses such a loss if this node's log begins after the leader's log ends, and the node would
// keep serving reads.
func (d *Check) CheckLeader(applied, term uint64, leader message.NodeInfo) {
	if leader.Role == counter.RoleLeader && leader.Term >= term && leader.LastIndex < applied {
		_ = d.reportLoss(leader.LastIndex+1, applied)
	}
}

// reportLoss stops this node because the leader lacks entries that this node has applied. It
// returns the reason. It marks the data as unusable, because a supervisor would restart the node
// until a snapshot of the leader replaces these entries.
func (d *Check) reportLoss(from, applied uint64) error {
	id := d.raft.ID
	d.records.raise(id, Record{Index: applied})
	err := fmt.Errorf("the cluster has lost changes: the leader lacks entries from %d on, and %s has applied them up to %d; "+
		"a member has probably returned with an older copy of its data. The data directory of %s still has the changes, so keep it. "+
		"To go on without them, remove %s from the cluster, then join a node under a new ID with an empty data directory",
		from, id, applied, id, id)
	// The records can be saved on a full disk, where the mark cannot.
	err = errors.Join(err, d.records.save(0), d.identity.markUnusable(err.Error()))
	d.fatal(err)
	return err
}

// AppliedLog wraps Raft's log. It stops the node before Raft can overwrite entries that the node
// has applied.
type AppliedLog struct {
	raft.LogStore
	Check     *Check
	Deletable func() uint64 // the highest index that compaction may delete
}

// LastIndex implements raft.LogStore. Once Raft has started, it is at least the index of the newest
// snapshot. The library subtracts the two to decide whether a snapshot is due. With an empty log,
// the difference would underflow, and an idle node would take snapshots forever.
func (l *AppliedLog) LastIndex() (uint64, error) {
	last, err := l.LogStore.LastIndex()
	if r := l.Check.raft; r.Started() {
		snapshot, _ := r.SnapshotEnd()
		last = max(last, snapshot)
	}
	return last, err
}

// DeleteRange implements raft.LogStore. It allows compaction, which deletes a prefix covered by a
// snapshot. Any other deletion of applied entries stops the node. The log may be empty (first is 0)
// if a snapshot from the leader was just installed.
func (l *AppliedLog) DeleteRange(from, to uint64) error {
	d, id := l.Check, l.Check.raft.ID
	<-d.raft.Opened
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	applied := max(d.records.get(id).Index, d.raft.CommitIndex())
	snapshot, _ := d.raft.SnapshotEnd()
	switch {
	case first > 0 && from <= first && to <= snapshot:
		if to = min(to, l.Deletable()); to < first {
			return nil // the next snapshot tries again
		}
	case first > 0 && from <= applied:
		return d.reportLoss(from, applied)
	}
	return l.LogStore.DeleteRange(from, to)
}
