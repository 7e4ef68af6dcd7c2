package rafttransport

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"tally/peer"
)

// SetHeartbeatHandler does nothing, so that heartbeats reach Raft the same way as all
// other requests: through its main goroutine.
//
// The handler that the library sets runs on the goroutine of the connection. There it changes state
// and term while the leader is about to append an entry. The deposed leader then writes its entry
// under the term of the new one, and the replicas differ forever (hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// EncodePeer returns the name of a node in Raft's messages: its ID.
//
// The library would use the address, and a follower stores that address as its vote. If another
// node with the same address asks for a vote, the follower takes that for a repeated request, and
// votes a second time. So two nodes could lead in one term, and acknowledged changes would be lost.
func (t *Transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// AppendEntriesPipeline turns pipelining off. With it, one rejected append can stop replication to
// a follower forever, while heartbeats continue (hashicorp/raft#611, #612). It gains nothing where
// requests are batched (hashicorp/raft#541).
func (t *Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// limitCommitIndex returns the request with a commit index no later than the last entry
// that the request confirms.
//
// Raft commits up to the last new entry (the paper's figure 2). The library's followers
// commit up to the end of their own log instead. After the entries of the request, that
// log may have entries of a deposed leader, which were never committed.
func limitCommitIndex(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	last := args.PrevLogEntry
	if n := len(args.Entries); n > 0 {
		last = args.Entries[n-1].Index
	}
	if args.LeaderCommitIndex <= last {
		return args
	}
	limited := *args // the library keeps using its own
	limited.LeaderCommitIndex = last
	return &limited
}

// partBytesMax bounds the entries of one message, except for a single larger entry. A part must be
// sent and stored within RequestTimeout, even over a slow network. The follower also has a time
// limit for one write to its disk.
const partBytesMax = 1 << 20

// splitRequest returns the next part of a request and what is left after it, or nil. Each
// part names the entry before it, as the whole request does.
//
// The library limits the number of entries in a request, but not their bytes.
func splitRequest(args *raft.AppendEntriesRequest) (part, rest *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range args.Entries {
		size += len(e.Data) + len(e.Extensions)
		if size <= partBytesMax || i == 0 {
			continue
		}
		first := *args // the library keeps using its own
		first.Entries = args.Entries[:i]
		return &first, after(args, i)
	}
	return args, nil
}

// skipStored returns the part of a rejected request after the follower's last entry. It returns nil
// if the follower's log does not reach into the request.
//
// If a reply was lost, the follower may have stored the entries already. It may also have deleted
// the entry before them, because a snapshot covers that. Then it rejects them, and the library
// would send older and older entries forever. But if the follower's last entry is the same as the
// leader's, all entries before it are the same too.
func skipStored(args *raft.AppendEntriesRequest, lastLog uint64) *raft.AppendEntriesRequest {
	if lastLog <= args.PrevLogEntry || len(args.Entries) == 0 {
		return nil
	}
	stored := min(lastLog-args.PrevLogEntry, uint64(len(args.Entries)))
	return after(args, int(stored))
}

// after returns a request without its first count entries. The last of these becomes the entry
// before the request.
func after(args *raft.AppendEntriesRequest, count int) *raft.AppendEntriesRequest {
	rest := *args // the library keeps using its own
	rest.Entries = args.Entries[count:]
	rest.PrevLogEntry, rest.PrevLogTerm = args.Entries[count-1].Index, args.Entries[count-1].Term
	return &rest
}

// reconnectInterval is the time between two attempts to reach a node for replication.
const reconnectInterval = 100 * time.Millisecond

// retryUntilReachable sends a request that replicates the log. While the node cannot be
// reached, it tries again, for as long as this node has to replicate to it. It does not
// wait for a node that refuses the connection.
//
// After each failed request, the library waits up to 10.24 s, and nothing can end that wait early.
// A node that is reachable again would get its first entry only then.
func (t *Transport) retryUntilReachable(id raft.ServerID, term uint64, send func() error) error {
	for {
		err := send()
		unreachable := errors.Is(err, peer.ErrNotSent) && !errors.As(err, new(*peer.RefusedError))
		if !unreachable || !t.config.ReplicatesTo(string(id), term) {
			return err
		}
		select {
		case <-time.After(reconnectInterval):
		case <-t.closed:
			return err
		}
	}
}

// staleMax is the longest time after which a request fails on a connection that had already ended.
const staleMax = 100 * time.Millisecond

// retryStale sends a request again if it failed at once. Sending twice must be harmless.
//
// The library keeps an idle connection to each node. If the node has restarted, the library learns
// that only from the failed request: a vote would be missing, or a leadership transfer would fail.
// For the second attempt it opens a new connection.
func retryStale(send func() error) error {
	start := time.Now()
	err := send()
	if err == nil || errors.Is(err, peer.ErrNotSent) || time.Since(start) > staleMax {
		return err
	}
	return send()
}

// deliver returns Raft's reply to a request for entries, or false if Raft has shut down.
//
// A follower of the library looks for the entry before the request only in its log. If that entry
// is the last one of the follower's snapshot, the log may have another entry there, or none. The
// follower would refuse the request, and the leader would send the snapshot again and again
// (hashicorp/raft#697). The snapshot proves that the entry is right, so the request is repeated
// without it.
func (t *Transport) deliver(request *raft.AppendEntriesRequest) (raft.RPCResponse, bool) {
	reply, ok := t.ask(request)
	response, isResponse := reply.Response.(*raft.AppendEntriesResponse)
	if !ok || !isResponse || response.Success || !t.followsSnapshot(request) {
		return reply, ok
	}
	unchecked := *request
	unchecked.PrevLogEntry, unchecked.PrevLogTerm = 0, 0
	return t.ask(&unchecked)
}

func (t *Transport) followsSnapshot(request *raft.AppendEntriesRequest) bool {
	if request.PrevLogEntry == 0 {
		return false
	}
	index, term := t.config.SnapshotEnd()
	return request.PrevLogEntry == index && request.PrevLogTerm == term
}

// skipOldSnapshot acknowledges an old snapshot without installing it, and reports whether it did
// so. A snapshot is old if this node has a newer one, or has its last entry. A leader that missed a
// reply may send such a snapshot.
//
// The library would install it, and continue with the entry that follows. This node may have
// deleted that entry, and would receive the snapshot again and again, or panic. If it has the
// entries, it would not reapply their membership changes.
func (t *Transport) skipOldSnapshot(rpc raft.RPC) bool {
	request, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok {
		return false
	}
	newest, _ := t.config.SnapshotEnd()
	if newest <= request.LastLogIndex && !t.config.HasEntry(request.LastLogIndex, request.LastLogTerm) {
		return false
	}
	_, err := io.Copy(io.Discard, rpc.Reader) // the reply comes after the data
	rpc.Respond(&raft.InstallSnapshotResponse{Term: t.config.CurrentTerm(), Success: true}, err)
	return true
}

// admitCandidate makes Raft consider a request for a vote, even if the candidate is not a voter in
// this node's configuration (Raft thesis, section 4.1).
//
// The library refuses such a request. If this node was down while the candidate was added, neither
// could elect the other, even if they are a majority. The library uses the ID in the request only
// for this check, so the ID of any voter can replace it. The vote is stored under Addr.
func (t *Transport) admitCandidate(request any) {
	var header *raft.RPCHeader
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		header = &r.RPCHeader
	case *raft.RequestPreVoteRequest:
		header = &r.RPCHeader
	default:
		return
	}
	if voters := t.config.Voters(); len(voters) > 0 && !slices.Contains(voters, string(header.ID)) {
		header.ID = []byte(voters[0])
	}
}
