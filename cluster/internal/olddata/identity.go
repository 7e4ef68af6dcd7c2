package olddata

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/fsm"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
)

// Identity stores the incarnations of this node and of all members. An incarnation is the random ID
// of a data directory. A member that comes back with a different incarnation has lost its disk, and
// with it its votes and log entries. If it voted again, a leader could be elected that lacks an
// acknowledged change.
//
// Initial members exchange their incarnations before the log exists. Later, all
// incarnations are in the log. The identity store has copies, because after a start the
// first connection may arrive before the log has been applied.
type Identity struct {
	store   storage.IdentityStore
	machine *fsm.Machine

	saving chan struct{} // semaphore of capacity 1; see update

	mu    sync.Mutex
	known storage.Identity
	// logged has the incarnations that ReadLog found in unapplied log entries, by node ID.
	logged map[string]string
}

func LoadIdentity(store storage.IdentityStore, machine *fsm.Machine) (*Identity, error) {
	known, ok, err := store.Load()
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	if !ok {
		return nil, fmt.Errorf("identity: the store is empty; it must be made before Raft starts")
	}
	known.Incarnations = maps.Clone(known.Incarnations)
	return &Identity{store: store, machine: machine, saving: make(chan struct{}, 1), known: known, logged: map[string]string{}}, nil
}

// Incarnation returns the incarnation of this node.
func (i *Identity) Incarnation() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.known.Incarnation
}

// ClusterID returns the cluster ID, or "" before it is known.
func (i *Identity) ClusterID() string {
	if id := i.machine.ClusterID(); id != "" {
		return id
	}
	return i.SavedClusterID()
}

// SavedClusterID returns the cluster ID in the identity store, or "".
func (i *Identity) SavedClusterID() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.known.ClusterID
}

// CheckSnapshotCluster returns an error if the restored snapshot and node.json name different
// clusters. This happens if one data directory is copied over another.
func CheckSnapshotCluster(machine *fsm.Machine, saved string) error {
	if found := machine.ClusterID(); found != "" && saved != "" && found != saved {
		return fmt.Errorf("%w: its snapshot belongs to cluster %s, but node.json to cluster %s; if it was copied over other data, copy it again into an empty directory",
			storage.ErrDamaged, found, saved)
	}
	return nil
}

// Level returns the active level of the cluster, as far as this node knows.
func (i *Identity) Level() uint8 {
	active, _ := i.machine.ActiveLevel()
	i.mu.Lock()
	defer i.mu.Unlock()
	return max(uint8(active), i.known.Level)
}

// Members returns the incarnations of this node and of all members, ordered by ID.
func (i *Identity) Members() []fsm.Member {
	i.mu.Lock()
	defer i.mu.Unlock()
	members := []fsm.Member{{ID: i.known.NodeID, Incarnation: i.known.Incarnation}}
	for id, incarnation := range i.known.Incarnations {
		if id != i.known.NodeID {
			members = append(members, fsm.Member{ID: id, Incarnation: incarnation})
		}
	}
	slices.SortFunc(members, func(a, b fsm.Member) int { return strings.Compare(a.ID, b.ID) })
	return members
}

// Confirm stores the plan of a bootstrapping node durably. It fails if this node has already
// confirmed a different node's plan, because that node may have created its cluster by now.
func (i *Identity) Confirm(bootstrapper string, plan message.BootstrapPlan) error {
	return i.update(func(known *storage.Identity) error {
		if known.ClusterID != "" && len(known.Incarnations) == 0 { // see AdoptCluster
			return fmt.Errorf("%s has begun to join cluster %s; start it with --join, or with an empty data directory", known.NodeID, known.ClusterID)
		}
		if known.ClusterID != "" {
			earlier := known.NodeID
			for id := range known.Incarnations {
				earlier = min(earlier, id)
			}
			if earlier != bootstrapper || known.ClusterID != plan.ClusterID {
				return fmt.Errorf("%s has confirmed a cluster that %s bootstraps; start it with the same initial cluster as before, or with an empty data directory", known.NodeID, earlier)
			}
		}
		known.ClusterID = plan.ClusterID
		known.Level = plan.Level
		known.Incarnations = maps.Clone(plan.Incarnations)
		return nil
	})
}

// AdoptCluster saves the cluster ID of the first node that sends Raft messages to this one. It
// fails for nodes of other clusters. Otherwise two clusters could add a new node before it learns
// an ID from the log, and the node would mix their entries.
func (i *Identity) AdoptCluster(sender peer.Hello) error {
	if sender.ClusterID == "" || sender.ClusterID == i.SavedClusterID() {
		return nil
	}
	return i.update(func(known *storage.Identity) error {
		if known.ClusterID != "" && known.ClusterID != sender.ClusterID {
			return fmt.Errorf("%s belongs to cluster %s and %s to cluster %s", known.NodeID, known.ClusterID, sender.NodeID, sender.ClusterID)
		}
		known.ClusterID = sender.ClusterID
		return nil
	})
}

// Follow copies the cluster ID, the level and the incarnations from the state machine to the
// identity store.
func (i *Identity) Follow() error {
	return i.update(func(known *storage.Identity) error {
		known.ClusterID = cmp.Or(i.machine.ClusterID(), known.ClusterID)
		for _, member := range i.machine.Members() {
			known.Incarnations[member.ID] = member.Incarnation
		}
		known.Level = i.Level()
		return nil
	})
}

// ReadLog looks for a member's incarnation in the unapplied log entries, unless it is known. After
// a restart of this node or of the leader, these entries are applied only after the next commit.
// The member may be asked for its vote before.
//
// The first record of a member is final, because it is committed before the member is added.
func (i *Identity) ReadLog(log raft.LogStore, last uint64, id string) error {
	for index := i.machine.AppliedIndex() + 1; index <= last; index++ {
		if _, known := i.lookup(id); known {
			return nil
		}
		var entry raft.Log
		err := log.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) { // compacted or truncated meanwhile
			continue
		}
		if err != nil {
			return fmt.Errorf("log entry %d: %w", index, err)
		}
		command, err := fsm.DecodeCommand(entry.Data) // fails for Raft's own entries
		if err == nil && command.Type == fsm.TypeMember && command.Member.ID == id {
			i.mu.Lock()
			i.logged[id] = command.Member.Incarnation
			i.mu.Unlock()
		}
	}
	return nil
}

// lookup returns what this node knows of a node ID. Only applied records say whether it is removed.
func (i *Identity) lookup(id string) (member fsm.Member, known bool) {
	if member, recorded := i.machine.Member(id); recorded {
		return member, true
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	incarnation := cmp.Or(i.known.Incarnations[id], i.logged[id])
	return fsm.Member{ID: id, Incarnation: incarnation}, incarnation != ""
}

// markUnusable prevents later starts with the data of this node.
func (i *Identity) markUnusable(reason string) error {
	return i.update(func(known *storage.Identity) error {
		known.Unusable = reason
		return nil
	})
}

// update changes a copy of the identity, and saves it if it differs. Readers get the old identity
// until then, so handshakes and the status never wait for the disk.
func (i *Identity) update(change func(*storage.Identity) error) error {
	i.saving <- struct{}{}
	defer func() { <-i.saving }()
	old, next := i.known, i.known // only update writes i.known
	next.Incarnations = map[string]string{}
	maps.Copy(next.Incarnations, old.Incarnations)
	if err := change(&next); err != nil {
		return err
	}
	sameMembers := maps.Equal(next.Incarnations, old.Incarnations)
	if sameMembers && next.ClusterID == old.ClusterID && next.Level == old.Level && next.Unusable == old.Unusable {
		return nil
	}
	if err := i.store.Save(next); err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.known = next
	return nil
}

// Admit returns why the node at the other end of a connection is refused, or nil. Both
// nodes show the error to their operators, so it says what to do.
func (i *Identity) Admit(hello peer.Hello) error {
	member, known := i.lookup(hello.NodeID)
	switch {
	case !known:
		return nil
	case member.Removed:
		return fmt.Errorf("%s %w; start the node with an empty data directory and join it under a new ID", hello.NodeID, peer.ErrRemoved)
	case hello.Incarnation == member.Incarnation:
		return nil
	}
	return fmt.Errorf("%s comes with another data directory than the one the cluster knows (incarnation %.8s, known %.8s): "+
		"if you are restoring the cluster, stop all old nodes; if another node has this ID, choose a new one; if %s has lost its data, it may have forgotten votes and changes: "+
		"remove %s from the cluster, then join the node under a new ID",
		hello.NodeID, hello.Incarnation, member.Incarnation, hello.NodeID, hello.NodeID)
}

// AdmitLevel returns an error if the peer's build does not support the active cluster level.
func (i *Identity) AdmitLevel(hello peer.Hello) error {
	if active := i.Level(); hello.HighestLevel < active {
		return fmt.Errorf("%s knows cluster levels up to %d, and the cluster uses level %d; upgrade %s first", hello.NodeID, hello.HighestLevel, active, hello.NodeID)
	}
	return nil
}

// NewID returns 128 random bits as hexadecimal digits.
func NewID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails (crypto/rand)
	return hex.EncodeToString(id[:])
}
