package lifecycle

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"tally/counter"
	"tally/internal/replication/peer"
)

// refusalTTL is how long a refusal by a node that has dialed this one is reported. A running member
// repeats it every second.
const refusalTTL = 5 * time.Second

// decision is one call of Decide. next begins as a copy of the previous state.
type decision struct {
	Facts
	next State
}

// Decide returns a node's state, and what it does next. It may be called at any moment of a round, and
// again with the same answers. It returns an action other than Exit only if the round is complete.
func Decide(previous State, f Facts) (State, Action) {
	d := decision{f, previous}
	d.next.index, d.next.SetAside = f.LastIndex, f.SetAside
	for _, call := range f.Calls {
		if call.Err != nil {
			d.next.refusal, d.next.refusalAt = call.Err.Error(), f.Now
		}
	}
	var action Action
	switch {
	case f.Peers != nil:
		action = d.followPeers()
	case len(f.Join) > 0:
		action = d.followJoin()
	default:
		action = d.followInitialCluster()
	}
	if f.hasData() {
		misplaced := d.checkSettings()
		d.checkOtherClusters()
		if misplaced != nil && d.next.Phase != Stopped {
			action = Action{Kind: Exit, Err: misplaced}
		}
	}
	d.next.Advice = d.advise()
	d.next.isNew = d.isNewlyRestored()
	d.next.isIdle = d.next.Phase == Stopped || f.Leader == "" && !f.isOnlyMember()
	return d.next, action
}

// Probes returns the addresses that a node in this state asks in its next round.
func Probes(s State, f Facts) Probe {
	d := decision{f, s}
	probe := Probe{Status: d.statusProbes()}
	if f.hasData() {
		probe.Hello = without(slices.Concat(f.otherMembers(), d.unexplained()), union(f.Reachable, f.PeerAddr)...)
	}
	return probe
}

// statusProbes returns the addresses of the nodes with which this one may form a cluster, or whose cluster
// it may join.
func (d *decision) statusProbes() []string {
	switch {
	case d.Peers != nil && !d.hasPlace():
		return union(d.listed(), without(d.otherMembers(), d.PeerAddr)...)
	case len(d.InitialCluster) > 0 && !d.isInitialMember():
		return d.listed()
	case len(d.Join) > 1 && len(d.SetAsideClusters) > 0: // see successors
		return d.listed()
	case d.hasData() && d.Leader == "": // if all members have moved at once, they find each other only there
		return d.listed()
	}
	return nil
}

// hasStatuses reports whether this is the moment to act on the answers to statusProbes.
func (d *decision) hasStatuses() bool {
	return d.Complete && d.Outcome == nil && slices.Equal(d.Asked.Status, d.statusProbes())
}

func (d *decision) become(phase Phase, reason counter.Reason, detail string) {
	d.next.Phase, d.next.Reason, d.next.Detail = phase, reason, detail
}

// await records what a node without its place is waiting for. A cluster that calls it, and then refuses
// it, explains much: the node has probably lost its disk.
func (d *decision) await(phase Phase, detail string) Action {
	if d.isRefused() {
		detail = strings.TrimSuffix(d.next.refusal+"; "+detail, "; ")
	}
	d.become(phase, counter.ReasonNoPlace, detail)
	return Action{}
}

// keepWaiting leaves the state as it is until the round is complete.
func (d *decision) keepWaiting() Action {
	if d.next.Reason != counter.ReasonNoPlace {
		d.await(Forming, d.ID+" is not a member yet")
	}
	return Action{}
}

// try returns an action that may take a while. Until it ends, the failure of the last one says more.
func (d *decision) try(phase Phase, action Action, detail string) Action {
	d.await(phase, cmp.Or(d.next.attempt, detail))
	d.next.attempt = ""
	return action
}

// failed records why an action has not succeeded.
func (d *decision) failed(phase Phase, detail string) Action {
	d.next.attempt = detail
	return d.await(phase, detail)
}

func (d *decision) isRefused() bool { return d.Now.Sub(d.next.refusalAt) < refusalTTL }

// remoteRefusal returns the refusal in err if the other node has refused this one, and otherwise nil.
func remoteRefusal(err error) *peer.RefusedError {
	if refused, ok := errors.AsType[*peer.RefusedError](err); ok && refused.ByRemote {
		return refused
	}
	return nil
}
