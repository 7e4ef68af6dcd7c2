package cluster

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

	"tally/counter"
	"tally/peer"
	"tally/storage"
)

// dataCheck keeps members with an older copy of their data out of the cluster. Such a copy comes
// from a backup or from a snapshot of a virtual machine. The member has forgotten votes and changes
// that the cluster relies on, and Raft cannot notice that. Each node therefore records the progress
// of every member (see record). Data is checked against these records in three places:
//
//   - openDataCheck: a node compares its data with its own record when it starts.
//   - admitProcess: every node compares the data with which another one has started, and
//     refuses it. The refused node marks its data as unusable (stop).
//   - checkSelf: a running node compares itself with the records of the others, because
//     the snapshot of a virtual machine can restore an earlier state of the process.
//
// An old copy goes undetected if it is at least as new as the records. If the cluster loses entries
// as a result, the nodes that have applied those entries stop (see appliedLog and checkLeader).
type dataCheck struct {
	config   *Config
	raft     *raftNode
	port     *peer.Port
	identity *identity
	records  *records
	found    peer.Progress // progress of the data directory at startup
}

const (
	// recordsInterval is how often a node saves its records, if they have changed.
	recordsInterval = 5 * time.Second
	// earlierProcessTimeout is the timeout for probing whether a member's previous process is still
	// running. If the member has moved and its old machine is gone, each node incurs this delay
	// once.
	earlierProcessTimeout = time.Second
)

// recordsKey is the key under which the stable store holds the members' records as JSON. Unlike the
// identity file, the stable store can be written while the disk is full.
var recordsKey = []byte("Members")

// record is the furthest progress that a member is known to have made. Index refers to an applied
// entry, so the member must have all entries up to Index in its log or a snapshot.
type record struct {
	peer.Progress
	PeerAddr string `json:"peerAddr,omitempty"` // address of the most recently admitted process
}

// missingFrom describes how data falls short of the recorded progress r. It returns "" if data is
// at least as new as r.
//
// A crash or power failure cannot cause a shortfall, because a node persists its start count, term
// and entries before it reports them.
func (r record) missingFrom(data peer.Progress) string {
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
	byNode  map[string]record
	saved   map[string]record // contents of byNode at the last save
	savedAt time.Time
}

func loadRecords(store raft.StableStore) (*records, error) {
	r := &records{store: store, byNode: map[string]record{}}
	data, err := store.Get(recordsKey)
	if errors.Is(err, storage.ErrKeyNotFound) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &r.byNode)
	}
	if err != nil {
		return nil, fmt.Errorf("records of the members: %w", err)
	}
	r.saved = maps.Clone(r.byNode)
	return r, nil
}

func (r *records) get(id string) record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[id]
}

// raise updates the record of a node with newer values. It ignores older ones, because
// messages of an earlier process may arrive late.
func (r *records) raise(id string, seen record) {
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

// openDataCheck compares this node's data with its own record and increments the start count.
func openDataCheck(config *Config, raft *raftNode, identity *identity) (*dataCheck, error) {
	store := config.Storage
	if err := finishBootstrap(store); err != nil {
		return nil, err
	}
	records, err := loadRecords(store.Stable)
	if err != nil {
		return nil, err
	}
	known := records.get(config.NodeID)
	found := peer.Progress{StartID: newID(), Starts: known.Starts + 1}
	if found.Term, found.Index, err = endOfData(store); err != nil {
		return nil, err
	}
	if missing := known.missingFrom(found); missing != "" {
		return nil, fmt.Errorf("%w: %w", storage.ErrDamaged, outdated(config.NodeID, missing))
	}
	if err := checkLastTerm(config, found.Term); err != nil {
		return nil, err
	}
	records.raise(config.NodeID, record{Progress: peer.Progress{StartID: found.StartID, Starts: found.Starts}})
	return &dataCheck{config: config, raft: raft, identity: identity, records: records, found: found}, records.save(0)
}

// checkLastTerm returns an error if the newest log entry has a later term than the node. Raft saves
// a term before its entries, so one of the two is damaged. With such an entry, a node that lacks
// acknowledged changes could win an election.
func checkLastTerm(config *Config, term uint64) error {
	last, err := config.Storage.Log.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	var entry raft.Log
	if err := config.Storage.Log.GetLog(last, &entry); err != nil || entry.Term <= term {
		return err
	}
	return fmt.Errorf("%w: %w", storage.ErrDamaged,
		outdated(config.NodeID, fmt.Sprintf("it ends in term %d, and log entry %d has term %d", term, last, entry.Term)))
}

// checkRestored returns an error if Raft has restored less than the data directory
// contains. If the newest snapshot cannot be read, the library uses an older one, even if
// there is a gap between it and the log.
func (d *dataCheck) checkRestored() error {
	if last := d.raft.LastIndex(); last < d.found.Index {
		return fmt.Errorf("%w: its newest snapshot cannot be read: %w", storage.ErrDamaged,
			outdated(d.config.NodeID, fmt.Sprintf("it ends at entry %d, and had entry %d", last, d.found.Index)))
	}
	return nil
}

// endOfData returns the term in the store and the index of the last entry that is
// in the log or in a snapshot.
func endOfData(store *storage.Store) (term, index uint64, err error) {
	term, err = store.Stable.GetUint64(currentTermKey)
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

// applied returns this node's progress up to the last entry that it has applied.
func (d *dataCheck) applied() peer.Progress {
	return peer.Progress{StartID: d.found.StartID, Starts: d.found.Starts, Term: d.raft.CurrentTerm(), Index: d.raft.machine.AppliedIndex()}
}

// saveRecords records the progress of this node. It saves all records if at least interval has
// passed since the last save.
func (d *dataCheck) saveRecords(interval time.Duration) error {
	d.records.raise(d.config.NodeID, record{Progress: d.applied()})
	return d.records.save(interval)
}

// admitProcess returns an error if a member's process runs on outdated data or on a copy of another
// process's data. Two processes with the same data would both vote and acknowledge changes, and the
// cluster would count them as one member.
//
// A new process is admitted only if the previous one no longer answers at its address.
// After a restart in the same place, the new process itself answers there.
func (d *dataCheck) admitProcess(hello peer.Hello) error {
	server, isMember := d.raft.server(hello.NodeID)
	last := d.records.get(hello.NodeID)
	if !isMember || last.StartID == hello.StartID {
		return nil
	}
	address := cmp.Or(last.PeerAddr, string(server.Address))
	missing, timeout := last.missingFrom(hello.Progress), earlierProcessTimeout
	if missing != "" {
		// The process is refused in any case. It must get the reason before its request times out.
		timeout = exchangeTimeout / 2
	}
	ctx, cancel := context.WithTimeout(d.raft.tasks.ctx, timeout)
	defer cancel()
	found, err := d.port.Identify(ctx, address)
	if err == nil && found.Incarnation == hello.Incarnation && found.StartID != hello.StartID {
		return fmt.Errorf("another process runs on a copy of the data directory of %s, at %s; stop one of them, and start a new node with an empty data directory and an ID of its own",
			hello.NodeID, address)
	}
	if missing != "" {
		return outdated(hello.NodeID, missing)
	}
	admitted := record{Progress: hello.Progress, PeerAddr: hello.PeerAddr}
	admitted.Index = 0 // do not record the index: the last entries may be uncommitted
	d.records.raise(hello.NodeID, admitted)
	return nil
}

// checkSelf stops this node if it is behind known, the progress that another member has recorded
// for it.
func (d *dataCheck) checkSelf(known peer.Progress) {
	now := d.applied()
	now.Index = max(now.Index, d.raft.LastIndex())
	if missing := (record{Progress: known}).missingFrom(now); missing != "" {
		d.stop(outdated(d.config.NodeID, missing).Error())
	}
}

// refused stops this node if another one refuses it because of old data.
func (d *dataCheck) refused(refusal *peer.RefusedError) {
	if refusal.Outdated {
		d.stop(refusal.Reason)
	}
}

// stop ends this node and prevents it from starting with this data again.
func (d *dataCheck) stop(reason string) {
	err := d.identity.markUnusable(reason)
	d.config.Fatal(errors.Join(fmt.Errorf("%w: %s", ErrNotAdmitted, reason), err))
}

// lastApplied returns the highest index that this node is known to have applied, including before a
// restart.
func (d *dataCheck) lastApplied() uint64 {
	return max(d.records.get(d.config.NodeID).Index, d.raft.machine.AppliedIndex())
}

// checkLeader stops this node if the leader lacks entries that this node has applied. The arguments
// are this node's applied index and its term at that time. A leader of that term or a later one
// must have all of those entries.
//
// Raft misses such a loss if this node's log begins after the leader's log ends, and the node would
// keep serving reads.
func (d *dataCheck) checkLeader(applied, term uint64, leader nodeInfo) {
	if leader.Role == counter.RoleLeader && leader.Term >= term && leader.LastIndex < applied {
		_ = d.reportLoss(leader.LastIndex+1, applied)
	}
}

// reportLoss stops this node because the leader lacks entries that this node has applied. It
// returns the reason. It marks the data as unusable, because a supervisor would restart the node
// until a snapshot of the leader replaces these entries.
func (d *dataCheck) reportLoss(from, applied uint64) error {
	id := d.config.NodeID
	d.records.raise(id, record{Progress: peer.Progress{Index: applied}})
	err := fmt.Errorf("the cluster has lost changes: the leader lacks entries from %d on, and %s has applied them up to %d; "+
		"a member has probably returned with an older copy of its data. The data directory of %s still has the changes, so keep it. "+
		"To go on without them, remove %s from the cluster, then join a node under a new ID with an empty data directory",
		from, id, applied, id, id)
	// The records can be saved on a full disk, where the mark cannot.
	err = errors.Join(err, d.records.save(0), d.identity.markUnusable(err.Error()))
	d.config.Fatal(err)
	return err
}

// appliedLog wraps Raft's log. It stops the node before Raft can overwrite entries that the node
// has applied.
type appliedLog struct {
	raft.LogStore
	check *dataCheck
	sent  *sentSnapshots
}

// LastIndex implements raft.LogStore. Once Raft has started, it is at least the index of the newest
// snapshot. The library subtracts the two to decide whether a snapshot is due. With an empty log,
// the difference would underflow, and an idle node would take snapshots forever.
func (l *appliedLog) LastIndex() (uint64, error) {
	last, err := l.LogStore.LastIndex()
	if r := l.check.raft; r.started() {
		snapshot, _ := r.snapshotEnd()
		last = max(last, snapshot)
	}
	return last, err
}

// DeleteRange implements raft.LogStore. It allows compaction, which deletes a prefix covered by a
// snapshot. Any other deletion of applied entries stops the node. The log may be empty (first is 0)
// if a snapshot from the leader was just installed.
func (l *appliedLog) DeleteRange(from, to uint64) error {
	d, id := l.check, l.check.config.NodeID
	<-d.raft.opened
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	applied := max(d.records.get(id).Index, d.raft.CommitIndex())
	snapshot, _ := d.raft.snapshotEnd()
	switch {
	case first > 0 && from <= first && to <= snapshot:
		if to = min(to, l.sent.deletable()); to < first {
			return nil // the next snapshot tries again
		}
	case first > 0 && from <= applied:
		return d.reportLoss(from, applied)
	}
	return l.LogStore.DeleteRange(from, to)
}
