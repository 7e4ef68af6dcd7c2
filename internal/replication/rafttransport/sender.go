package rafttransport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Raft sends one request at a time until it has found the end of a follower's log. Then it uses a
// pipeline. On both paths, a request passes through waitUntilSendable and nextPart, and its reply
// through recordEntries and waitUntilCountable.

var errUsePipeline = errors.New("the remaining entries follow in a pipeline")

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f := t.follower(id)
	if isHeartbeat(args) {
		err := t.heartbeat(f, target, args, resp)
		t.record(f, heartbeatRequest, err)
		return err
	}
	if t.shouldPipeline(f, args.Term) {
		f.matchedTerm.Store(0)
		return errUsePipeline
	}
	if err := t.waitUntilSendable(id, args); err != nil {
		return err
	}
	if err := t.sendParts(f, target, args, resp); err != nil {
		return err
	}
	if resp.Success {
		f.matchedTerm.Store(args.Term)
	}
	return t.waitUntilCountable(args, resp)
}

// sendParts sends the parts of a request one after the other. If one fails, the whole request
// fails, because Raft does not know that it was split.
func (t *Transport) sendParts(f *follower, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	noBackoff := true
	for unsent := args; unsent != nil; {
		part, rest := nextPart(unsent)
		err := t.retryUntilReachable(f.id, args.Term, func() error {
			err := t.exchange(f, target, part, resp)
			t.recordEntries(f, args.Term, err)
			return err
		})
		if err != nil {
			return err
		}
		if !resp.Success {
			// Back off before retrying if any of the rejections asked for it.
			noBackoff = noBackoff && resp.NoRetryBackoff
			resp.NoRetryBackoff = noBackoff
			rest = skipStored(unsent, resp.LastLog)
		}
		unsent = rest
	}
	return nil
}

// nextPart returns the first message of a request, and the rest of the request or nil.
func nextPart(args *raft.AppendEntriesRequest) (part, rest *raft.AppendEntriesRequest) {
	part, rest = splitRequest(args)
	return limitCommitIndex(part), rest
}

// waitUntilCountable holds back an acknowledgement until this node has synced the same entries.
func (t *Transport) waitUntilCountable(request *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	if !answer.Success || len(request.Entries) == 0 || t.config.WaitSynced == nil {
		return nil
	}
	index, _ := lastEntry(request)
	return t.config.WaitSynced(index)
}

// isHeartbeat reports whether a request is a heartbeat. The library sends heartbeats without the
// index of an entry, in parallel with the requests that replicate entries.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0
}

// lastEntry returns the last entry of a request, or its previous entry if it has none.
func lastEntry(request *raft.AppendEntriesRequest) (index, term uint64) {
	if n := len(request.Entries); n > 0 {
		return request.Entries[n-1].Index, request.Entries[n-1].Term
	}
	return request.PrevLogEntry, request.PrevLogTerm
}
