package cluster

import (
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// Raft is the library's node, for tests that show what it would do by itself.
func (n *Node) Raft() *raft.Raft { return n.raft.Raft }

// ConfigurationIndex returns the index of the Raft configuration that the node's next
// change is based on.
func (n *Node) ConfigurationIndex() uint64 { return n.membership.ConfigurationIndex() }

// RecordRemoved makes the leader record a member that was removed long ago.
func (n *Node) RecordRemoved(id string) *counter.Error {
	return n.proposer.ProposeCommand(n.raft.Tasks.Ctx, &fsm.Command{Type: fsm.TypeMember, Member: fsm.Member{ID: id, Removed: true}}, false)
}

// Port is the node's peer port, for tests that send messages to other nodes in its name.
func (n *Node) Port() *peer.Port { return n.port }

// MethodPropose is the method of forwarded commands.
const MethodPropose = message.MethodPropose

// MethodMembership is the method of requests that change the members.
const MethodMembership = message.MethodMembership

// DecodeReply reads the reply to a forwarded command.
func DecodeReply(data []byte) (counter.Result, *counter.Error, error) {
	return message.DecodeReply(data)
}

// LeaveTransferFlag sets the flag that the library forgets to clear if a leader steps
// down during a transfer (hashicorp/raft#696). It reports whether the library has such a
// flag. Tests do not provoke the bug itself, because the library would also leave a
// goroutine behind, and the bubble would never end.
func (n *Node) LeaveTransferFlag() bool {
	flag := reflect.ValueOf(n.raft.Raft).Elem().FieldByName("leaderState").FieldByName("leadershipTransferInProgress")
	if !flag.IsValid() || flag.Kind() != reflect.Int32 {
		return false
	}
	atomic.StoreInt32((*int32)(unsafe.Pointer(flag.UnsafeAddr())), 1)
	return true
}
