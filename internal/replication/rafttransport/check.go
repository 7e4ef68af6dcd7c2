package rafttransport

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// termJumpMax is how far the term of a request may be ahead of this node's. An election
// increases the term by one, so real nodes never reach the limit. Without it, one message could
// set the greatest possible term, and no leader could be elected again.
const termJumpMax = 1 << 32

// check returns why a request from a node must not reach Raft, or nil. The library does not
// validate requests. It panics on a configuration that it cannot decode, and again at every start
// once the configuration is in the log.
func (t *Transport) check(request any, from string) error {
	headed, ok := request.(raft.WithRPCHeader)
	if !ok {
		return fmt.Errorf("a request of type %T", request)
	}
	if id := string(headed.GetRPCHeader().ID); id != from {
		return fmt.Errorf("a request in the name of %q", id)
	}
	var term uint64
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		term = r.Term
		if err := checkEntries(r); err != nil {
			return err
		}
	case *raft.RequestVoteRequest:
		term = r.Term
	case *raft.RequestPreVoteRequest:
		term = r.Term
	case *raft.InstallSnapshotRequest:
		term = r.Term
		if err := checkConfiguration(r.Configuration); err != nil {
			return fmt.Errorf("a snapshot: %w", err)
		}
		if err := t.config.CheckSnapshot(from, r.LastLogIndex); err != nil {
			return fmt.Errorf("a snapshot: %w", err)
		}
	}
	if own := t.config.CurrentTerm(); term > own && term-own > termJumpMax {
		return fmt.Errorf("term %d, while this node is in term %d", term, own)
	}
	return nil
}

func checkEntries(r *raft.AppendEntriesRequest) error {
	for i, e := range r.Entries {
		if want := r.PrevLogEntry + uint64(i) + 1; e.Index != want {
			return fmt.Errorf("entry %d where %d should be", e.Index, want)
		}
		if e.Term > r.Term {
			return fmt.Errorf("entry %d of term %d from a leader in term %d", e.Index, e.Term, r.Term)
		}
		var err error
		switch e.Type {
		case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		case raft.LogConfiguration:
			err = checkConfiguration(e.Data)
		default:
			err = fmt.Errorf("type %v is not used", e.Type)
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
	}
	return nil
}

// checkConfiguration returns an error if the library cannot decode a configuration, or if it has
// no voter.
func checkConfiguration(data []byte) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%v", reason)
		}
	}()
	for _, server := range raft.DecodeConfiguration(data).Servers {
		if server.Suffrage == raft.Voter {
			return nil
		}
	}
	return errors.New("a configuration without a voter")
}
