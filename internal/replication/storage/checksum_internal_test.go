package storage

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestChecksumOfAnEntry(t *testing.T) {
	members := raft.Log{Index: 5, Term: 3, Type: raft.LogConfiguration, Data: []byte("members")}
	released := members
	released.Extensions = binary.BigEndian.AppendUint32(nil, castagnoli(members.Data))
	sealed := *withChecksums([]*raft.Log{&members})[0]
	if got := hex.EncodeToString(sealed.Extensions); got != "01d7bd267a" || members.Extensions != nil {
		t.Errorf("the checksum is %s, and the original has %x", got, members.Extensions)
	}
	for _, tt := range []struct {
		name   string
		entry  raft.Log
		damage func(*raft.Log)
	}{
		{"intact", sealed, nil},
		{"without a checksum", members, nil},
		{"of the release", released, nil},
		{"term", sealed, func(e *raft.Log) { e.Term ^= 1 }},
		{"type", sealed, func(e *raft.Log) { e.Type = raft.LogCommand }},
		{"data", sealed, func(e *raft.Log) { e.Data = []byte("nembers") }},
		{"size of the checksum", sealed, func(e *raft.Log) { e.Extensions = e.Extensions[:4] }},
		{"data of the release", released, func(e *raft.Log) { e.Data = []byte("nembers") }},
		{"type without a checksum", members, func(e *raft.Log) { e.Type = raft.LogNoop }},
	} {
		if tt.damage != nil {
			tt.damage(&tt.entry)
		}
		// The entry is either on this node's disk, or comes from a leader that has not verified it.
		for _, stored := range []*raft.Log{&tt.entry, withChecksums([]*raft.Log{&tt.entry})[0]} {
			log := raft.NewInmemStore()
			must(t, log.StoreLog(stored))
			var got raft.Log
			if err := readVerified(log, 5, &got, nil); errors.Is(err, ErrDamaged) != (tt.damage != nil) || err == nil && got.Extensions != nil {
				t.Errorf("%s: got %+v, %v", tt.name, got, err)
			}
		}
	}
}
