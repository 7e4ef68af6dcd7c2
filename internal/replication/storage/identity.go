package storage

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
)

// Identity says which node a data directory belongs to.
type Identity struct {
	// Level is the active cluster level, at least 1. Builds that do not support this level must not
	// use the data.
	Level uint8 `json:"level"`
	// NodeID is the node's name in the cluster.
	NodeID string `json:"nodeId"`
	// Incarnation identifies this data directory: 128 random bits as 32 hexadecimal digits. It
	// is durable before Raft's files are created. A node that returns with another incarnation
	// has lost votes and entries.
	Incarnation string `json:"incarnation"`
	// ClusterID is empty until the node knows its cluster.
	ClusterID string `json:"clusterId,omitempty"`
	// Incarnations maps each member's node ID to its incarnation. A member that presents a
	// different incarnation is refused.
	Incarnations map[string]string `json:"incarnations,omitempty"`
	// Unusable, if not empty, is the reason why no node may start with this data again.
	Unusable string `json:"unusable,omitempty"`
}

// IdentityStore stores one Identity.
type IdentityStore interface {
	// Load returns the saved identity, or false if there is none.
	Load() (Identity, bool, error)
	// Save is atomic. The identity is durable when it returns. If the disk is full, it fails and
	// can be repeated.
	Save(Identity) error
}

// loadOrCreateIdentity returns the identity of the node's data. It creates one if there is no data
// yet. findData describes any existing Raft data, or returns "" if there is none.
func loadOrCreateIdentity(store IdentityStore, config Config, findData func() (string, error)) (Identity, error) {
	identity, ok, err := store.Load()
	if err != nil {
		return Identity{}, err
	}
	switch {
	case ok && identity.Level > config.HighestLevel:
		return Identity{}, fmt.Errorf("%w: its cluster uses cluster level %d, and this version supports levels up to %d; upgrade this node first",
			ErrHigherLevel, identity.Level, config.HighestLevel)
	case ok && identity.Unusable != "" && !config.salvage:
		return Identity{}, fmt.Errorf("%w: %s", ErrDamaged, identity.Unusable)
	case ok && config.GenerateID && NameOf(identity.NodeID) == config.NodeID:
		return identity, nil
	case ok:
		return identity, checkNodeID(identity, config.NodeID)
	}
	found, err := findData()
	if err != nil {
		return Identity{}, err
	}
	if found != "" {
		return Identity{}, damaged("%s exists but %s is missing, so the stored votes and log entries may belong to another node", found, identityFile)
	}
	identity = newIdentity(config.NodeID)
	if config.GenerateID {
		identity.NodeID += "-" + identity.Incarnation[:IDSuffixBytes-1]
	}
	return identity, store.Save(identity)
}

// IDSuffixBytes is the length of what Config.GenerateID adds to a name: a dash and random
// hexadecimal digits.
const IDSuffixBytes = 9

// NameOf returns the name from which a node ID was generated. It returns other IDs unchanged.
func NameOf(nodeID string) string {
	at := len(nodeID) - IDSuffixBytes
	if at < 1 || nodeID[at] != '-' || strings.Trim(nodeID[at+1:], "0123456789abcdef") != "" {
		return nodeID
	}
	return nodeID[:at]
}

func newIdentity(nodeID string) Identity {
	random := make([]byte, incarnationBytes)
	rand.Read(random) // never fails
	return Identity{NodeID: nodeID, Level: 1, Incarnation: hex.EncodeToString(random)}
}

const incarnationBytes = 16

func checkNodeID(identity Identity, nodeID string) error {
	if identity.NodeID == nodeID {
		return nil
	}
	return fmt.Errorf("%w: it holds the data of %s, and this node is %s; start it with the node ID %s or with another data directory",
		ErrOtherNode, identity.NodeID, nodeID, identity.NodeID)
}

// damaged returns an ErrDamaged that says what is wrong, and what to do.
func damaged(format string, arguments ...any) error {
	return fmt.Errorf("%w: %s%s", ErrDamaged, fmt.Sprintf(format, arguments...), damagedAdvice)
}

const damagedAdvice = "; the node must not vote again under this ID: if a quorum of the voters is running, remove it from the cluster, then join it under a new ID with an empty data directory; otherwise keep all data directories, and recover a node"

// identityStore wraps an IdentityStore, so that every call goes through the guard.
type identityStore struct {
	guard *guard
	inner IdentityStore
}

var _ IdentityStore = (*identityStore)(nil)

// Load implements IdentityStore.
func (s *identityStore) Load() (identity Identity, ok bool, err error) {
	err = withDescriptor(func() error {
		return s.guard.do(OpLoadIdentity, func() (err error) {
			identity, ok, err = s.inner.Load()
			return err
		})
	})
	return identity, ok, err
}

// Save implements IdentityStore.
func (s *identityStore) Save(identity Identity) error {
	identity.Incarnations = maps.Clone(identity.Incarnations)
	return withDescriptor(func() error {
		return s.guard.do(OpSaveIdentity, func() error { return s.inner.Save(identity) })
	})
}
