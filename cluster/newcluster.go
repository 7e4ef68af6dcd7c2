package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/members"
	"tally/cluster/internal/olddata"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/storage"
)

// A new cluster can begin with the state of an earlier one. The state comes from a backup, or from
// a member whose cluster has lost its majority. The new cluster has a new ID, one member, and a log
// that starts after all indexes of the earlier cluster. Members of the earlier cluster have another
// cluster ID, so they are refused whatever their terms are.

// Purpose says whether a new cluster replaces others or is a copy.
type Purpose = lifecycle.Purpose

// PurposeError means that a Purpose is missing, or leaves a doubt.
type PurposeError = lifecycle.PurposeError

// ResolvePurpose returns the short IDs of the clusters that a new cluster replaces. folders are those of its data
// directory, and source is the cluster from which its data comes. survivor is nil unless that data is the node's own.
func ResolvePurpose(purpose Purpose, folders storage.Folders, source string, survivor *Survivor) ([]string, error) {
	origin := lifecycle.Origin{Source: source, IsOwn: survivor != nil, Here: members.SetAsideClusters(folders)}
	if survivor != nil {
		origin.Here = slices.Insert(origin.Here, 0, lifecycle.Resident{ID: lifecycle.Short(source), Replaces: survivor.Replaces})
	}
	return purpose.Resolve(origin)
}

// IsAnySetAside reports whether the folders have data of a cluster with one of these short IDs.
func IsAnySetAside(folders storage.Folders, ids []string) bool {
	return slices.ContainsFunc(members.SetAsideClusters(folders), func(r lifecycle.Resident) bool { return slices.Contains(ids, r.ID) })
}

// Beginning says how a new cluster treats other clusters. The zero value is a copy.
type Beginning struct {
	Replaces []string // the result of ResolvePurpose
	// SkipCheck lets the node serve at its first start even if it hears another cluster.
	SkipCheck bool
	// ClockError is added to the machine's clock. Only tests set it.
	ClockError time.Duration
}

// BeginCluster writes the data of a new cluster with one member, the owner of the store. The state
// of the machine becomes the new cluster's initial state; see fsm.Machine.BeginCluster. The
// store must be new.
func BeginCluster(store *storage.Store, machine *fsm.Machine, beginning Beginning) error {
	record := lifecycle.Record{Replaces: beginning.Replaces, Exact: len(beginning.Replaces) > 0, Served: beginning.SkipCheck}
	if err := members.SaveRecord(store.Stable, record); err != nil {
		return err
	}
	identity, _, err := store.Identity.Load()
	if err != nil {
		return err
	}
	member := fsm.Member{ID: identity.NodeID, Incarnation: identity.Incarnation}
	identity.ClusterID = olddata.NewID()
	index, term := machine.BeginCluster(identity.ClusterID, member, time.Now().Add(beginning.ClockError))
	level, _ := machine.ActiveLevel()
	identity.Level = uint8(level)
	identity.Incarnations = map[string]string{member.ID: member.Incarnation}
	if err := saveSnapshot(store, machine, index, term, member.ID); err != nil {
		return err
	}
	// The first election must have a later term than the snapshot.
	if err := store.Stable.SetUint64(olddata.CurrentTermKey, term); err != nil {
		return err
	}
	return store.Identity.Save(identity)
}

// saveSnapshot saves the state as a snapshot whose configuration has one voter. The voter's ID
// serves as a placeholder address until the voter becomes leader and records its real address; see
// members.Membership.freeAddress.
func saveSnapshot(store *storage.Store, machine *fsm.Machine, index, term uint64, id string) error {
	servers := []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)}}
	// The store needs a transport only to encode the addresses.
	_, transport := raft.NewInmemTransport(servers[0].Address)
	sink, err := store.Snapshots.Create(raft.SnapshotVersionMax, index, term, raft.Configuration{Servers: servers}, index, transport)
	if err != nil {
		return err
	}
	snapshot, err := machine.Snapshot()
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	defer snapshot.Release()
	return snapshot.Persist(sink)
}

// Survivor describes the data of a surviving member of a cluster that has lost its majority.
type Survivor struct {
	ClusterID string
	// LastTerm and LastIndex identify the survivor's last entry. Of several survivors, the one with
	// the highest term, and then the highest index, has every committed entry that any of them has.
	LastTerm, LastIndex uint64
	// Ahead maps each member known to be ahead of the survivor to its last applied index. It may be
	// incomplete.
	Ahead map[string]uint64
	// Others has the peer addresses of the other members, as far as this member knows them.
	Others map[string]string
	// Unusable, if not empty, is the reason why the survivor was barred from rejoining its cluster.
	Unusable string
	// Dropped, if not empty, says which data after LastIndex cannot be used because of corruption.
	Dropped string
	// Replaces has the short IDs of the clusters that the survivor's cluster replaces.
	Replaces []string
}

// ErrIncomplete means that only a part of a survivor's data can be read. It wraps storage.ErrDamaged.
var ErrIncomplete = fmt.Errorf("%w", storage.ErrDamaged)

// ReadSurvivor restores the state of a stopped member: its newest snapshot and all entries of its
// log. The machine must be empty. It fails if the member was recovered or restored and has not run
// since. With ErrIncomplete, the result and the machine have all that precedes the corruption.
//
// Some of these entries may never have been committed. They are applied anyway, because the lost
// members may have acknowledged them, and nobody can ask these members any more.
func ReadSurvivor(store *storage.Store, machine *fsm.Machine) (Survivor, error) {
	// snapshotErr alone is no failure: a log that begins with the first entry needs no snapshot.
	snapshot, servers, snapshotErr := restoreNewest(store.Snapshots, machine)
	last, servers, err := applyLog(store.Log, machine, snapshot, servers)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return Survivor{}, errors.Join(snapshotErr, err)
	}
	dropped, err := describeDropped(store, last.Index, err != nil)
	if err != nil {
		return Survivor{}, err
	}
	if last.Index == 0 && (dropped != "" || len(store.Corruption()) > 0) {
		problem := "neither a snapshot nor the first log entry is intact"
		if first, _ := store.Log.FirstIndex(); first > 1 {
			problem = fmt.Sprintf("its log begins at entry %d, and no snapshot is intact", first)
		}
		return Survivor{}, errors.Join(snapshotErr, fmt.Errorf("%w: %s", storage.ErrDamaged, strings.Join(append(store.Corruption(), problem), "; ")))
	}
	identity, _, err := store.Identity.Load()
	if err != nil {
		return Survivor{}, err
	}
	if err := olddata.CheckSnapshotCluster(machine, identity.ClusterID); err != nil {
		return Survivor{}, err
	}
	records, _ := olddata.ReadRecords(store.Stable) // if they are corrupt, Ahead is incomplete
	s := Survivor{
		ClusterID: cmp.Or(machine.ClusterID(), identity.ClusterID),
		LastTerm:  last.Term,
		LastIndex: last.Index,
		Ahead:     map[string]uint64{},
		Others:    map[string]string{},
		Unusable:  identity.Unusable,
		Dropped:   dropped,
	}
	record, _, _ := members.ReadRecord(store.Stable) // a corrupt one only names fewer old clusters
	s.Replaces = record.Replaces
	if s.LastIndex == 0 {
		return s, fmt.Errorf("%s has no data of a cluster yet", identity.NodeID)
	}
	if record.Stopped == nil && isUnused(store, machine, s.LastIndex) && dropped == "" && len(store.Corruption()) == 0 {
		purpose := "as a copy"
		if len(s.Replaces) > 0 {
			purpose = "to replace cluster " + strings.Join(s.Replaces, " and ")
		}
		return s, fmt.Errorf("%s is already recovered or restored %s, and can be started; to compare it with other nodes, use its term, %d, and then the time of its last change, %s",
			identity.NodeID, purpose, last.Term, counter.TimeText(machine.TimeMs()))
	}
	for id, record := range records {
		if record.Index > last.Index {
			s.Ahead[id] = record.Index
		}
	}
	for _, server := range servers.Servers {
		if id := string(server.ID); id != identity.NodeID {
			s.Others[id] = string(server.Address)
		}
	}
	if dropped != "" {
		return s, fmt.Errorf("%w: %s", ErrIncomplete, dropped)
	}
	return s, nil
}

// isUnused reports whether the data ends with the snapshot with which a new cluster began. Only that
// snapshot has a configuration of its own index, and a state that knows a single member.
func isUnused(store *storage.Store, machine *fsm.Machine, last uint64) bool {
	list, err := store.Snapshots.List()
	return err == nil && len(list) > 0 && list[0].ConfigurationIndex == last && last >= fsm.LogStartInterval && len(machine.Members()) == 1
}

// describeDropped says which data follows last, the last usable entry. gap means that the log
// continues after it. The result is "" if nothing follows.
func describeDropped(store *storage.Store, last uint64, gap bool) (string, error) {
	end, logErr := store.Log.LastIndex()
	list, listErr := store.Snapshots.List()
	switch err := errors.Join(logErr, listErr); {
	case err != nil:
		return "", err
	case len(list) > 0 && last < list[0].Index:
		return fmt.Sprintf("entries %d to %d, because snapshot %s cannot be read, and the log does not replace it", last+1, max(end, list[0].Index), list[0].ID), nil
	case gap:
		return fmt.Sprintf("entries %d to %d, because the first of them is corrupt or missing", last+1, end), nil
	}
	return "", nil
}

// restoreNewest restores the newest snapshot that can be read. It returns the snapshot's members,
// and its index and term in the form of a log entry. They are empty if there is no snapshot.
func restoreNewest(snapshots raft.SnapshotStore, machine *fsm.Machine) (last raft.Log, members raft.Configuration, err error) {
	list, err := snapshots.List()
	if err != nil {
		return last, members, err
	}
	var errs []error
	for _, meta := range list {
		_, content, err := snapshots.Open(meta.ID)
		if err == nil {
			err = errors.Join(machine.Restore(content), content.Close())
		}
		if err == nil {
			return raft.Log{Index: meta.Index, Term: meta.Term}, meta.Configuration, nil
		}
		errs = append(errs, fmt.Errorf("snapshot %s: %w", meta.ID, err))
	}
	return last, members, errors.Join(errs...)
}

// applyLog applies the entries that follow the snapshot. It returns the last one, and the members
// at that point. If an entry is missing, it stops there with raft.ErrLogNotFound.
func applyLog(log raft.LogStore, machine *fsm.Machine, snapshot raft.Log, members raft.Configuration) (raft.Log, raft.Configuration, error) {
	last := snapshot
	to, err := log.LastIndex()
	if err != nil || to <= snapshot.Index {
		return last, members, err
	}
	for index := snapshot.Index + 1; index <= to; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return last, members, fmt.Errorf("log entry %d: %w", index, err)
		}
		if index == snapshot.Index+1 && entry.Term < snapshot.Term {
			return last, members, nil // the rest is from a deposed leader; see storage.restorer
		}
		machine.Apply(&entry) // a failure is reported later, by Machine.Snapshot
		if entry.Type == raft.LogConfiguration {
			members = raft.DecodeConfiguration(entry.Data)
		}
		last = entry
	}
	return last, members, nil
}
