package rafttransport

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
)

// SetHeartbeatHandler does nothing, so that heartbeats reach Raft the same way as all
// other requests: through its main goroutine.
//
// The handler that the library sets runs on the goroutine of the connection. It can therefore
// change state and term while the leader is about to append an entry. The deposed leader then
// writes its entry under the term of the new one, and the replicas differ forever
// (hashicorp/raft#695).
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

var errStalled = errors.New("the node did not confirm log entries in time; if it runs, check the network, including its MTU")

// heartbeat sends a heartbeat, unless the last entries for this node have timed out in this term, or
// the leader's own disk hangs.
//
// The library keeps a leader as long as a majority answers its heartbeats. If the network loses
// only large packets, that leader would commit nothing, and its heartbeats would prevent elections.
func (t *Transport) heartbeat(f *follower, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.giveWayIfDue(args.Term)
	if t.hasGivenWay(args.Term) {
		return raft.ErrLeadershipLost
	}
	if term := f.stalledTerm.Load(); term != 0 && term == args.Term {
		return errStalled
	}
	return t.exchange(f, target, args, resp)
}

// EncodePeer returns the name of a node in Raft's messages: its ID.
//
// The library would use the address, and a follower stores that address as its vote. If another
// node with the same address asks for a vote, the follower mistakes the request for a duplicate,
// and votes a second time. So two nodes could lead in one term, and acknowledged changes would be
// lost.
func (t *Transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// shouldPipeline reports whether a request should fail, so that Raft starts a pipeline instead.
//
// The library starts one only when a follower has caught up, or at the first error after a success.
// A distant follower that was away would otherwise get one request for each round trip.
func (t *Transport) shouldPipeline(f *follower, term uint64) bool {
	return t.config.Backlog != nil && f.matchedTerm.Load() == term && f.hasIdle()
}

// nextRequest returns a request with the entries that did not fit into sent, or nil.
//
// The library gives a pipeline only one request each time it wakes up. A backlog would otherwise
// wait for new changes, or for the commit timeout.
func (t *Transport) nextRequest(id raft.ServerID, sent *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	entries := t.config.Backlog(sent.Entries)
	if len(entries) == 0 {
		return nil
	}
	next := after(sent, len(sent.Entries))
	next.Entries, next.LeaderCommitIndex = entries, t.config.CommitIndex()
	// Check leadership last, because a later leader may have written these entries.
	if !t.config.ReplicatesTo(string(id), sent.Term) {
		return nil
	}
	return next
}

// limitCommitIndex returns args with the commit index capped at the request's last entry, or at
// PrevLogEntry if there are no entries.
//
// According to the Raft paper (figure 2), a follower commits no further than the last new entry.
// The library's followers commit up to the end of their own log instead. That log may end with
// uncommitted entries from a deposed leader.
func limitCommitIndex(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	last, _ := lastEntry(args)
	if args.LeaderCommitIndex <= last {
		return args
	}
	limited := *args // copy, because Raft still uses args
	limited.LeaderCommitIndex = last
	return &limited
}

// partBytesMax limits the total size of the entries in one message; a larger entry is sent alone.
// The follower must store a message within its storage timeout.
const partBytesMax = 1 << 20

// splitRequest splits args into a first part, limited by partBytesMax, and the rest, which is nil
// if everything fits. Both are valid requests with their own PrevLogEntry.
//
// The library limits the number of entries in a request, but not their bytes.
func splitRequest(args *raft.AppendEntriesRequest) (part, rest *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range args.Entries {
		size += len(e.Data) + len(e.Extensions)
		if size <= partBytesMax || i == 0 {
			continue
		}
		first := *args // copy, because Raft still uses args
		first.Entries = args.Entries[:i]
		return &first, after(args, i)
	}
	return args, nil
}

// skipStored returns the part of a rejected request after lastLog, the entry that the follower
// named in its reply. It returns nil if that entry precedes the request.
//
// If a reply was lost, the follower may already have stored the entries and compacted the preceding
// entry. It then rejects the retry, and the library would send ever older entries without success.
// Skipping ahead is safe: if an entry matches the leader's, so do all earlier entries.
func skipStored(args *raft.AppendEntriesRequest, lastLog uint64) *raft.AppendEntriesRequest {
	if lastLog <= args.PrevLogEntry || len(args.Entries) == 0 {
		return nil
	}
	stored := min(lastLog-args.PrevLogEntry, uint64(len(args.Entries)))
	return after(args, int(stored))
}

// after returns a copy of args without its first count entries, with PrevLogEntry and PrevLogTerm
// adjusted to match.
func after(args *raft.AppendEntriesRequest, count int) *raft.AppendEntriesRequest {
	rest := *args // copy, because Raft still uses args
	rest.Entries = args.Entries[count:]
	rest.PrevLogEntry, rest.PrevLogTerm = args.Entries[count-1].Index, args.Entries[count-1].Term
	return &rest
}

// reconnectInterval is the time between two attempts to reach a node for replication.
const reconnectInterval = 100 * time.Millisecond

// retryUntilReachable calls send, and retries for as long as the follower is unreachable and this
// node still replicates to it. A refused handshake is not retried.
//
// Returning the error would make the library back off for up to 10.24 s. The backoff cannot be
// interrupted, so a follower that came back would wait that long for entries.
func (t *Transport) retryUntilReachable(id raft.ServerID, term uint64, send func() error) error {
	for {
		err := send()
		unreachable := errors.Is(err, peer.ErrNotSent) && !errors.As(err, new(*peer.RefusedError))
		if !unreachable || !t.config.ReplicatesTo(string(id), term) {
			return err
		}
		select {
		case <-time.After(reconnectInterval):
		case <-t.ctx.Done():
			return err
		}
	}
}

// retryStale sends a request again if it failed at once. Sending twice must be harmless.
//
// The library keeps an idle connection to each node. If the node has restarted, the library learns
// that only from the failed request: a vote would be missing, or a leadership transfer would fail.
// For the second attempt it opens a new connection.
func (t *Transport) retryStale(send func() error) error {
	start := time.Now()
	err := send()
	if err == nil || errors.Is(err, peer.ErrNotSent) || time.Since(start) > t.deadlines.Stale() {
		return err
	}
	return send()
}

// deliver returns Raft's reply to an AppendEntries request, or false if Raft has shut down.
//
// The library looks for a request's PrevLogEntry only in the log. If that entry is the last one in
// the follower's snapshot, the log may have a different entry there, or none. The follower would
// reject the request, and the leader would resend the snapshot forever (hashicorp/raft#697). If the
// snapshot matches PrevLogEntry, deliver therefore retries with that check disabled.
//
// After the replies of a pipeline were lost, a whole request may lie within the snapshot. The
// library would reject it, and the leader would go back forever. Those entries are committed, so
// they match those of any current leader. Raft then gets a heartbeat, and checks only the term.
func (t *Transport) deliver(request *raft.AppendEntriesRequest) (raft.RPCResponse, bool) {
	needsRaft := t.beginDelivery(request)
	if !needsRaft {
		return confirmation(request), true
	}
	defer t.endDelivery()
	if t.precedesSnapshot(request) {
		return t.reject(request)
	}
	reply, ok := t.ask(request, nil)
	response, isResponse := reply.Response.(*raft.AppendEntriesResponse)
	if !ok || !isResponse || response.Success || request.PrevLogEntry == 0 {
		return reply, ok
	}
	snapshotIndex, snapshotTerm := t.config.SnapshotEnd()
	lastIndex, lastTerm := lastEntry(request)
	unchecked := *request
	unchecked.PrevLogEntry, unchecked.PrevLogTerm = 0, 0
	switch {
	case request.PrevLogEntry == snapshotIndex && request.PrevLogTerm == snapshotTerm:
	case lastIndex < snapshotIndex && lastTerm <= snapshotTerm:
		unchecked.Entries, unchecked.LeaderCommitIndex = nil, 0
	default:
		return reply, ok
	}
	return t.ask(&unchecked, nil)
}

// precedesSnapshot reports whether a request begins with entry 1, and a snapshot has replaced that
// entry. Such a request has no PrevLogEntry to check. The library would store it in an empty log,
// and return to the members that its entries name.
func (t *Transport) precedesSnapshot(request *raft.AppendEntriesRequest) bool {
	if request.PrevLogEntry > 0 || len(request.Entries) == 0 {
		return false
	}
	index, _ := t.config.SnapshotEnd()
	return index > 0 && !t.config.HasEntry(1, request.Entries[0].Term)
}

// reject passes a request to Raft as a heartbeat, and turns the reply into a rejection. So Raft
// still checks the term and reports its last index, but stores no entries.
func (t *Transport) reject(request *raft.AppendEntriesRequest) (raft.RPCResponse, bool) {
	heartbeat := *request
	heartbeat.Entries, heartbeat.LeaderCommitIndex = nil, 0
	reply, ok := t.ask(&heartbeat, nil)
	if response, isResponse := reply.Response.(*raft.AppendEntriesResponse); isResponse {
		response.Success = false
	}
	return reply, ok
}

// suggestPrevious lowers LastLog in a rejection to the PrevLogEntry that the leader should try
// next. The distance from the end of this node's log doubles with each rejection. The search ends
// at the last committed entry, which always matches.
//
// The library goes back one entry for each rejection. A deposed leader may have thousands of
// uncommitted entries, and would not count for a majority for minutes.
func (t *Transport) suggestPrevious(request *raft.AppendEntriesRequest, reply raft.RPCResponse) {
	response, ok := reply.Response.(*raft.AppendEntriesResponse)
	if !ok || response.Success || response.LastLog < request.PrevLogEntry {
		return
	}
	step := min(response.LastLog-request.PrevLogEntry+1, request.PrevLogEntry)
	snapshot, _ := t.config.SnapshotEnd()
	response.LastLog = max(request.PrevLogEntry-step, snapshot, t.config.CommitIndex())
}

// install passes a snapshot to Raft and answers rpc. It acknowledges an old snapshot without
// installing it. A snapshot is old if this node has the same or a newer one, or if its log contains
// the snapshot's last entry. A leader that missed a reply may send such a snapshot.
//
// The library would install the old snapshot and resume at the next entry. If this node has deleted
// that entry, it would panic or receive the snapshot repeatedly. If it still has the later entries,
// it would not reapply their membership changes.
func (t *Transport) install(rpc raft.RPC, request *raft.InstallSnapshotRequest) {
	// Wait until Raft has stored earlier entries and snapshots, which may make this snapshot old.
	t.delivering <- struct{}{}
	release := sync.OnceFunc(t.endDelivery)
	defer release() // a store call may end this goroutine; see storage.Config.Fatal
	// Read the log first, because a compaction may move the entry into a snapshot at any time.
	logged := t.config.HasEntry(request.LastLogIndex, request.LastLogTerm)
	newest, term := t.config.SnapshotEnd()
	same := newest > 0 && newest == request.LastLogIndex && term == request.LastLogTerm
	if newest > request.LastLogIndex || same || logged {
		// Heartbeats must not wait for the rest of the data.
		release()
		_, err := io.Copy(io.Discard, rpc.Reader) // drain the snapshot data before replying
		rpc.Respond(&raft.InstallSnapshotResponse{Term: t.config.CurrentTerm(), Success: true}, err)
		return
	}
	if reply, ok := t.ask(request, rpc.Reader); ok {
		rpc.Respond(reply.Response, reply.Error)
	}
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

// forgetLeader makes a candidate that begins another election forget its leader. It passes Raft a
// heartbeat without a sender, which Raft ignores if its term has changed meanwhile.
//
// The library stays a candidate when it receives a snapshot, or entries during a leadership
// transfer. It records the sender as its leader, and only followers notice that a leader is gone.
// The candidate would refuse to vote for any other node, forever.
func (t *Transport) forgetLeader(preVote *raft.RequestPreVoteRequest) {
	if t.config.CandidateHasLeader() {
		header := raft.RPCHeader{ProtocolVersion: preVote.ProtocolVersion}
		term := preVote.Term - 1 // a pre-vote names the next term
		t.ask(&raft.AppendEntriesRequest{RPCHeader: header, Term: term}, nil)
	}
}

// waitUntilSendable delays a request until its receiver may get all of its entries; see
// removalIndex and nonVoterTermStart. It fails if the term of the request has ended.
//
// The library reads entries one by one, even while the next leader replaces them. A request of an
// earlier term may therefore mix two logs.
func (t *Transport) waitUntilSendable(id raft.ServerID, args *raft.AppendEntriesRequest) error {
	if t.config.CurrentTerm() > args.Term || t.hasGivenWay(args.Term) {
		return raft.ErrLeadershipLost
	}
	return t.waitCommitted(args, max(t.removalIndex(id, args), t.nonVoterTermStart(id, args)))
}

// removalIndex returns the index of the entry in args that removes the receiver, or 0. The receiver
// must not get that entry before it is committed. With Config.Demotes, the same holds for every
// entry that leaves it without a vote.
//
// A node with such an entry refuses to vote for nodes that lack it. So it must start elections
// itself until the entry is committed (Raft thesis, section 4.2.2), but the library does not. If
// the leader died, three running voters of four could never elect another one.
func (t *Transport) removalIndex(id raft.ServerID, args *raft.AppendEntriesRequest) uint64 {
	isTarget := func(server raft.Server) bool {
		return server.ID == id && (server.Suffrage == raft.Voter || !t.config.Demotes)
	}
	var removal uint64
	for _, e := range args.Entries {
		if e.Type != raft.LogConfiguration || e.Term != args.Term || checkConfiguration(e.Data) != nil {
			continue
		}
		if !slices.ContainsFunc(raft.DecodeConfiguration(e.Data).Servers, isTarget) {
			removal = e.Index
		}
	}
	return removal
}

// nonVoterTermStart returns the index of the last entry in args that begins a term, if there is one
// and the receiver is a non-voter. Otherwise it returns 0. A non-voter must not get that entry
// before it is committed, even if it is from an earlier leader.
//
// A deposed leader may have an uncommitted entry that promotes the non-voter. It then needs that
// node's vote. A non-voter with an entry of a later term would refuse the vote, and would never
// start an election itself.
func (t *Transport) nonVoterTermStart(id raft.ServerID, args *raft.AppendEntriesRequest) uint64 {
	start, term := uint64(0), args.PrevLogTerm
	for _, e := range args.Entries {
		if e.Term != term {
			start, term = e.Index, e.Term
		}
	}
	if start == 0 {
		return 0
	}
	if voters := t.config.Voters(); len(voters) == 0 || slices.Contains(voters, string(id)) {
		return 0
	}
	return start
}

// commitInterval is how often waitCommitted checks the commit index.
const commitInterval = time.Millisecond

// waitCommitted delays a request until the entry at index is committed. It fails if the sender's
// leadership ends first.
func (t *Transport) waitCommitted(args *raft.AppendEntriesRequest, index uint64) error {
	for committed := args.LeaderCommitIndex; committed < index; {
		select {
		case <-time.After(commitInterval):
		case <-t.ctx.Done():
			return raft.ErrTransportShutdown
		}
		// Check leadership last, because a later leader may commit another entry at this index.
		committed = t.config.CommitIndex()
		if sender := string(args.ID); !t.config.ReplicatesTo(sender, args.Term) {
			return raft.ErrLeadershipLost
		}
	}
	return nil
}
