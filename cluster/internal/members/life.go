package members

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/cluster/internal/olddata"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
)

const (
	// searchPause is the time between two rounds of a node that lacks its place or a leader. If the network
	// has just returned, the node must hear of a successor before an election ends.
	searchPause = 200 * time.Millisecond
	// firstLookMax is how long after its start a node may delay its first term, to hear of a successor. It
	// is hardly longer than the first election, because a machine that is off never answers.
	firstLookMax = 500 * time.Millisecond
	// lifeLogInterval is how often a node logs what it waits for, if only the details change.
	lifeLogInterval = 5 * time.Second
	// CallsMax bounds the calls of one round: without TLS, anybody can call.
	CallsMax = 256
)

// Life runs the package lifecycle for one node: it probes, decides, saves, publishes and acts. It alone
// writes status.Members.Life.
type Life struct {
	*Membership
	Intent   lifecycle.Intent
	Identity *olddata.Identity
	Storage  *storage.Store
	StartID  string // random ID of this process
	// RefuseBootstrap returns why empty nodes must not begin an empty cluster, or "".
	RefuseBootstrap func(context.Context) string
	// Backup opens the state with which a new cluster begins. If it is nil, the state is empty.
	Backup func(context.Context) (io.ReadCloser, error)
	// Install passes a snapshot to this node's Raft, as if a leader had sent it.
	Install func(*raft.InstallSnapshotRequest, io.Reader) error
	// Changed is called when the node begins or ends to refuse clients, or gives another reason for it.
	Changed func()
	// Calls has room for CallsMax answers. Calls may arrive before Begin.
	Calls chan lifecycle.Answer

	firstLook context.Context
	looked    context.CancelFunc
	setAside  []lifecycle.Resident // read once, because the folders are filled only while no node runs

	// Only Run uses these.
	facts    lifecycle.Facts
	logged   string
	loggedAt time.Time
}

// Begin publishes the node's first state. It must precede Run, and any request.
func (l *Life) Begin() error {
	l.firstLook, l.looked = context.WithTimeout(l.Raft.Tasks.Ctx, l.Raft.Deadlines.Scale(firstLookMax))
	l.facts = lifecycle.Facts{Intent: l.Intent}
	if len(l.Raft.Servers()) == 0 {
		l.setAside = SetAsideClusters(l.Storage.Folders())
	}
	l.observe()
	record, err := beginRecord(l.Storage, l.facts)
	if err != nil {
		return err
	}
	l.Members.Life.Store(&lifecycle.State{Record: record})
	_, err = l.decide()
	return err
}

// AwaitFirstLook waits until this node has asked once, since its start, whether its cluster was replaced.
// A leader calls it before it opens its term, so that old nodes that return acknowledge no write.
func (l *Life) AwaitFirstLook() { <-l.firstLook.Done() }

// Called passes on what a caller has said. It never blocks, because callers repeat themselves. An empty
// answer only makes the node decide again.
func (l *Life) Called(call lifecycle.Answer) {
	select {
	case l.Calls <- call:
	default:
	}
}

// Claim is peer.Config.Claim.
func (l *Life) Claim(asker peer.Hello) peer.Claim {
	l.Called(lifecycle.Answer{Address: asker.PeerAddr, Hello: asker, Contact: lifecycle.Asks})
	return l.Members.Life.Load().Claim()
}

// Run works until ctx ends.
func (l *Life) Run(ctx context.Context) {
	defer l.looked()
	l.facts.Started = time.Now() // until now, no other node could call this one
	for ctx.Err() == nil {
		if err := l.round(ctx); err != nil && ctx.Err() == nil {
			l.Fatal(err)
			return
		}
	}
}

// round asks the addresses once, acts, and pauses. It decides after each answer and each call, because a
// machine that is off delays the end of the round.
func (l *Life) round(ctx context.Context) error {
	f := &l.facts
	f.Asked, f.Hellos, f.Statuses, f.Calls = lifecycle.Probes(*l.Members.Life.Load(), *f), nil, nil, nil
	hellos, statuses := make(chan lifecycle.Answer, len(f.Asked.Hello)), make(chan lifecycle.Answer, len(f.Asked.Status))
	var asked sync.WaitGroup
	defer asked.Wait()
	for _, address := range f.Asked.Hello {
		asked.Go(func() { l.askHello(ctx, address, hellos) })
	}
	for _, address := range f.Asked.Status {
		asked.Go(func() {
			hello, info, err := l.Exchange.Identify(ctx, address)
			statuses <- lifecycle.Answer{Address: address, Hello: hello, Info: info, Err: err}
		})
	}
	for len(f.Hellos)+len(f.Statuses) < cap(hellos)+cap(statuses) {
		select {
		case a := <-hellos:
			f.Hellos = append(f.Hellos, a)
		case a := <-statuses:
			f.Statuses = append(f.Statuses, a)
		case a := <-l.Calls:
			l.addCall(a)
		}
		if _, err := l.decide(); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return nil // a node that is closing hears no answers, but may still have requests to refuse
	}
	slices.SortFunc(f.Statuses, func(a, b lifecycle.Answer) int { return strings.Compare(a.Address, b.Address) })
	if err := l.conclude(ctx); err != nil {
		return err
	}
	return l.pause(ctx)
}

// askHello asks for the hello at an address, and makes this node's claim there.
func (l *Life) askHello(ctx context.Context, address string, answers chan<- lifecycle.Answer) {
	ctx, cancel := context.WithTimeout(ctx, l.Raft.Deadlines.Dial())
	defer cancel()
	a := lifecycle.Answer{Address: address}
	a.Hello, a.Err = l.Port.IdentifyWith(ctx, address, l.Members.Life.Load().Claim())
	answers <- a
}

func (l *Life) addCall(call lifecycle.Answer) {
	if len(l.facts.Calls) < CallsMax {
		l.facts.Calls = append(l.facts.Calls, call)
	}
}

// conclude makes the decision of a complete round, and performs its action.
func (l *Life) conclude(ctx context.Context) error {
	l.facts.Complete = true
	action, err := l.decide()
	l.facts.Complete, l.facts.Hellos, l.facts.Calls = false, nil, nil
	l.looked()
	outcome := lifecycle.Outcome{Kind: action.Kind, Via: action.Via}
	switch {
	case err != nil || action.Kind == lifecycle.None:
		return err
	case action.Kind == lifecycle.Found:
		outcome.Err, err = l.found(ctx, action)
	case action.Kind == lifecycle.AskToJoin:
		outcome.Err = l.askToJoin(ctx, action)
		outcome.HTTP = len(l.Intent.Join) > 0 && errors.Is(outcome.Err, peer.ErrNotSent) && l.Port.AnswersHTTP(ctx, action.Via)
	}
	if err != nil {
		return err
	}
	l.facts.Outcome = &outcome
	_, err = l.decide()
	l.facts.Outcome = nil
	return err
}

// pause waits for the next round.
func (l *Life) pause(ctx context.Context) error {
	for began := time.Now(); ; {
		pause, state := status.ExchangeInterval, l.Members.Life.Load()
		if l.facts.Leader == "" || state.Reason == counter.ReasonNoPlace || l.Peers != nil && !state.Settled {
			pause = searchPause
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause - time.Since(began)):
			return nil
		case call := <-l.Calls:
			l.facts.Calls = []lifecycle.Answer{call}
		}
		if _, err := l.decide(); err != nil {
			return err
		}
	}
}

// decide makes one decision, and publishes it once it is on disk.
func (l *Life) decide() (lifecycle.Action, error) {
	l.observe()
	previous := l.Members.Life.Load()
	state, action := lifecycle.Decide(*previous, l.facts)
	if action.Kind == lifecycle.Exit {
		return action, fmt.Errorf("%w: %w", olddata.ErrNotAdmitted, action.Err)
	}
	if !reflect.DeepEqual(state.Record, previous.Record) {
		if err := SaveRecord(l.Storage.Stable, state.Record); err != nil {
			return action, err
		}
	}
	l.Members.Life.Store(&state)
	if state.Refuses() != previous.Refuses() || state.Refusal() != previous.Refusal() {
		l.Changed()
	}
	l.log(previous, &state)
	return action, nil
}

// observe brings the node's facts about itself up to date.
func (l *Life) observe() {
	local := lifecycle.Local{
		Servers: l.Raft.Servers(), LastIndex: l.Raft.LastIndex(), Leader: l.Raft.LeaderID(), Removed: l.Members.Removed(),
		ClusterID: l.Identity.ClusterID(), Incarnation: l.Identity.Incarnation(), HighestLevel: uint8(l.Raft.Machine.HighestLevel()),
	}
	local.SetAside = len(local.Servers) == 0 && l.Storage.IsSetAside()
	if local.SetAside {
		local.SetAsideClusters = l.setAside
	}
	if l.Peers != nil && local.Leader == "" {
		local.LastTerm = l.Raft.LastTerm()
	}
	for _, member := range slices.Concat(l.Raft.Machine.Members(), l.Identity.Members()) {
		local.Known = append(local.Known, member.ID)
	}
	for _, server := range local.Servers {
		local.Known = append(local.Known, string(server.ID))
		if member := l.Members.Get(string(server.ID)); member.Reachable() {
			local.Reachable = append(local.Reachable, string(server.Address), member.PeerAddr)
		}
	}
	slices.Sort(local.Known)
	local.Known = slices.Compact(local.Known)
	now := time.Now()
	if now.Sub(l.facts.Now) > l.Raft.Deadlines.LastSeen() { // a stalled node has not listened, so it begins again
		l.facts.Started = now
	}
	l.facts.Local, l.facts.Now = local, now
}

func (l *Life) log(previous, state *lifecycle.State) {
	isDue := state.Detail != l.logged && time.Since(l.loggedAt) >= lifeLogInterval
	switch {
	case state.Refusal() != "" && (isDue || state.Reason != previous.Reason):
		l.Logger.Warn("this node serves no clients until an operator acts", "node", l.Raft.ID, "reason", state.Advice)
	case state.Conflict != "" && previous.Conflict == "":
		l.Logger.Warn("another cluster runs beside this one; run tally check", "node", l.Raft.ID, "reason", state.Conflict)
		return
	case previous.Refuses() && !state.Refuses():
		l.Logger.Info("this node has checked for other clusters, and now serves clients", "node", l.Raft.ID)
	case state.Reason == counter.ReasonNoPlace && isDue && l.facts.Complete:
		if l.Peers != nil { // also a member that has lost its leader
			l.Logger.Info("waiting for the peers", "node", l.Raft.ID, "reason", state.Advice)
		} else {
			l.Logger.Info("not in a cluster yet", "node", l.Raft.ID, "reason", state.Advice)
		}
	case l.facts.Outcome != nil && l.facts.Outcome.Kind == lifecycle.AskToJoin && l.facts.Outcome.Err == nil:
		l.Logger.Info("joined the cluster", "node", l.Raft.ID)
		return
	default:
		return
	}
	l.logged, l.loggedAt = state.Detail, time.Now()
}

// askToJoin asks the leader for this node's place.
func (l *Life) askToJoin(ctx context.Context, action lifecycle.Action) error {
	ctx, cancel := context.WithTimeout(ctx, l.RequestTimeout)
	defer cancel()
	request := Request{Action: ActionAdd, ID: l.Raft.ID, PeerAddr: l.Intent.PeerAddr, Voter: action.Voter}
	if l.Peers != nil {
		request.Action, request.UptimeMs = actionPlace, time.Since(l.Peers.Started).Milliseconds()
	}
	if action.Via == "" {
		if refusal := l.Route(ctx, request); refusal != nil {
			return refusal
		}
		return nil
	}
	reply, from, err := l.Port.CallAddr(ctx, action.Via, message.MethodMembership, message.ToJSON(request))
	switch {
	case err != nil:
		return err
	case from.StartID == l.StartID:
		return errors.New("it is this node's own address; name a member's")
	}
	return message.RefusalIn(reply)
}
