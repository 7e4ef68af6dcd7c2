package lifecycle

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/internal/replication/peer"
)

// ParamPeerAddr is the Error.Param with which a leader says that it cannot reach a new node. The network may
// be interrupted, so the new node tries again.
const ParamPeerAddr = "peerAddr"

// followJoin asks the addresses in --join in turn, until one of them has made this node a member.
func (d *decision) followJoin() Action {
	server, isMember := d.self()
	hasPlace := isMember && (server.Suffrage == raft.Voter || d.NonVoter)
	if isFirst := d.next.Phase == 0; isFirst && hasPlace {
		d.next.joined = true
	}
	if d.Outcome != nil && d.Outcome.Err == nil {
		d.next.joined = true
	}
	switch {
	case d.next.joined:
		d.become(Member, "", "")
		return Action{}
	case d.Outcome != nil:
		return d.joinFailed(d.Outcome.Via, d.Outcome.Err)
	case !d.Complete:
		return d.keepWaiting()
	case hasPlace && d.Leader != "": // an operator or an earlier attempt has added it, and the addresses may never answer
		return d.try(Joining, Action{Kind: AskToJoin, Voter: !d.NonVoter}, "asking the leader to let this node join")
	}
	via := d.Join[d.next.attempts%len(d.Join)]
	if successors := d.successors(); len(successors) > 0 {
		via = successors[d.next.attempts%len(successors)].Address
	}
	d.next.attempts++
	return d.try(Joining, Action{Kind: AskToJoin, Via: via, Voter: !d.NonVoter}, d.explain("asking "+via+" to let this node join"))
}

func (d *decision) joinFailed(via string, err error) Action {
	refused, _ := errors.AsType[*peer.RefusedError](err)
	invalid, _ := errors.AsType[*counter.Error](err)
	reason := d.explain(err.Error())
	switch {
	case via == "":
		return d.failed(Joining, "the leader did not let this node join yet: "+reason)
	case d.Outcome.HTTP:
		return Action{Kind: Exit, Err: fmt.Errorf("%s in --join is the port for clients; use the --peer-addr of that node", via)}
	case refused != nil && refused.ByRemote && d.SetAside: // it may be an old node that has not been stopped yet
		reason = explainRefusal(via, refused)
	case refused != nil && !refused.ByRemote && d.hasData(): // the peer was removed while this node was joining
	case refused != nil, invalid != nil && invalid.Code == counter.InvalidRequest && invalid.Param != ParamPeerAddr:
		return Action{Kind: Exit, Err: fmt.Errorf("%s does not let it join: %w", via, err)}
	}
	return d.failed(Joining, fmt.Sprintf("%s did not let this node join yet: %s", via, reason))
}
