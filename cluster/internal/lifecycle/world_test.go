package lifecycle_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/counter"
	"tally/internal/replication/peer"
)

// This file models four machines around the real Probes, Decide, Claim and Resolve. Raft is reduced to what they see
// of it: a voter leads if it reaches a majority, and passes its configuration on to the members that it
// reaches. A tick is one second. A world is copied by assignment, so no slice in it is ever changed.

const (
	machineCount = 4
	spare        = 3
	production   = 1 // the number of the first cluster
)

// machineSet has one bit for each machine.
type machineSet uint8

// raftLog is what a node has of its cluster's log.
type raftLog struct {
	cluster  int // 0 without data
	index    uint64
	servers  []raft.Server
	known    []string // IDs
	admitted []string // the incarnations of the present members
}

type disk struct {
	raftLog
	id, incarnation string
	record          *lifecycle.Record
	folders         []lifecycle.Resident // in "old", the newest first
	setAside        bool
}

type crashPoint uint8

const (
	never crashPoint = iota
	beforeSave
	afterSave
)

// order says what a node hears first in a round.
type order string

const (
	callsFirst   order = "calls first"
	answersFirst order = "answers first"
)

var orders = []order{callsFirst, answersFirst}

type machine struct {
	disk
	layout, address string
	listed          []string // the peer addresses in its settings
	isHome          bool     // the operator wants it in production
	running         bool
	started         time.Time
	state           lifecycle.State
	calls           []lifecycle.Answer
	leader          int // a machine, or -1
	crash           crashPoint
}

type world struct {
	machines  [machineCount]machine
	cut       [machineCount]machineSet
	now       time.Time
	layout    string        // of production
	behind    time.Duration // the error of the clock that restores and recoveries read
	order     order
	favourite int // the machine that wins an election if it can
	clusters  int
	serial    int
	bug       bug
	book      book
}

var (
	addresses  = []string{"n1:1", "n2:1", "n3:1", "n4:1"}
	clusterIDs = func() (ids []string) {
		for i := range 31 {
			ids = append(ids, fmt.Sprintf("%08d-cluster", i+1))
		}
		return append([]string{""}, ids...)
	}()
	errSilent = errors.New("no answer")
)

// newWorld returns a running cluster of three, and a spare machine that is off.
func newWorld(layout string, planted bug) world {
	w := world{now: time.Unix(1_800_000_000, 0), clusters: production, bug: planted, layout: layout}
	log := raftLog{cluster: production, index: 100}
	for i := range w.machines {
		m := &w.machines[i]
		m.id, m.incarnation, m.address, m.layout = fmt.Sprint("n", i+1), fmt.Sprint("first-", i), addresses[i], layout
		if i != spare {
			log, m.listed, m.isHome = log.with(m), addresses[:spare], true
		}
	}
	w.machines[spare].layout = "alone"
	for i := range spare {
		w.machines[i].raftLog = log
		w.start(i)
	}
	w.wait(2)
	return w
}

func (l raftLog) with(m *machine) raftLog {
	l.servers = append(slices.Clip(l.servers), raft.Server{ID: raft.ServerID(m.id), Address: raft.ServerAddress(m.address)})
	l.known, l.admitted = append(slices.Clip(l.known), m.id), append(slices.Clip(l.admitted), m.incarnation)
	l.index++
	return l
}

func (l raftLog) without(at int) raftLog {
	l.servers, l.admitted = slices.Delete(slices.Clone(l.servers), at, at+1), slices.Delete(slices.Clone(l.admitted), at, at+1)
	l.index++
	return l
}

func (l raftLog) memberAt(address string) int {
	return slices.IndexFunc(l.servers, func(s raft.Server) bool { return string(s.Address) == address })
}

func (m *machine) intent() lifecycle.Intent {
	intent := lifecycle.Intent{ID: m.id, PeerAddr: m.address, DataDir: "/data"}
	switch m.layout {
	case "initial-cluster":
		intent.InitialCluster = []message.InitialMember{{ID: m.id, PeerAddr: m.address}}
		for _, address := range m.named() {
			intent.InitialCluster = append(intent.InitialCluster, message.InitialMember{ID: address[:2], PeerAddr: address})
		}
	case "peers":
		intent.Peers = &message.PeerList{Addresses: m.listed, Voters: len(m.listed)}
	case "join":
		intent.Join = m.named()
	default:
		intent.InitialCluster = []message.InitialMember{{ID: m.id, PeerAddr: m.address}}
	}
	return intent
}

// named returns the addresses of the other nodes in the settings.
func (m *machine) named() []string {
	return slices.DeleteFunc(slices.Clone(m.listed), func(a string) bool { return a == m.address })
}

func (m *machine) hello() peer.Hello {
	return peer.Hello{NodeID: m.id, Incarnation: m.incarnation, ClusterID: clusterIDs[m.cluster], PeerAddr: m.address}
}

func (w *world) linked(i, k int) bool {
	return w.machines[i].running && w.machines[k].running && w.cut[i]&(1<<k) == 0
}

// dial returns the machine that answers i at an address, or -1.
func (w *world) dial(i int, address string) int {
	for k := range w.machines {
		if w.machines[k].address == address && w.linked(i, k) {
			return k
		}
	}
	return -1
}

// reaches reports whether k is a member of the cluster of i, and i can call it.
func (w *world) reaches(i, k int) bool {
	a, b := &w.machines[i], &w.machines[k]
	return w.linked(i, k) && a.cluster == b.cluster && slices.Contains(a.admitted, b.incarnation)
}

func (w *world) count(i int) (members int) {
	for k := range w.machines {
		if w.reaches(i, k) {
			members++
		}
	}
	return members
}

func (w *world) facts(i int) lifecycle.Facts {
	m := &w.machines[i]
	f := lifecycle.Facts{Intent: m.intent(), Started: m.started, Now: w.now,
		ClusterID: clusterIDs[m.cluster], Incarnation: m.incarnation, LastTerm: 1, LastIndex: m.index,
		Servers: m.servers, Known: m.known, SetAside: m.setAside && m.cluster == 0}
	if m.leader >= 0 {
		f.Leader = w.machines[m.leader].id
	}
	for k := range w.machines {
		if k != i && w.now.After(m.started) && w.reaches(i, k) {
			f.Reachable = append(f.Reachable, w.machines[k].address)
		}
	}
	if f.SetAside && w.bug != joinsAnyCluster {
		f.SetAsideClusters = m.folders
	}
	return f
}

func short(cluster int) string { return lifecycle.Short(clusterIDs[cluster]) }

func (w *world) start(i int) {
	m := &w.machines[i]
	m.running, m.started, m.leader, m.calls = true, w.now, -1, nil
	if m.record == nil {
		m.record = new(lifecycle.FirstRecord(w.facts(i), lifecycle.Record{}))
	}
	m.state = lifecycle.State{Record: *m.record}
	if w.bug == forgetsStops {
		m.state.Record.Stopped = nil
	}
	w.decide(i, w.facts(i))
}

func (w *world) wait(seconds int) {
	for range seconds {
		w.now = w.now.Add(time.Second)
		w.elect()
		for i := range w.machines {
			if w.machines[i].running {
				w.exchange(i)
			}
		}
		for i := range w.machines {
			if w.machines[i].running {
				w.round(i)
			}
		}
	}
}

func (w *world) elect() {
	for i := range w.machines {
		w.machines[i].leader = -1
	}
	for turn := range w.machines {
		i := (w.favourite + turn) % machineCount
		m := &w.machines[i]
		wins := m.running && m.leader < 0 && 2*w.count(i) > len(m.servers)
		for k := range w.machines {
			wins = wins && (!w.reaches(i, k) || w.machines[k].index <= m.index && w.machines[k].leader < 0)
		}
		if !wins {
			continue
		}
		if at := slices.Index(m.admitted, m.incarnation); string(m.servers[at].Address) != m.address && !m.state.Refuses() {
			m.servers = slices.Clone(m.servers)
			m.servers[at].Address = raft.ServerAddress(m.address)
		}
		w.replicate(i)
	}
}

func (w *world) replicate(leader int) {
	for k := range w.machines {
		if w.reaches(leader, k) {
			w.machines[k].raftLog, w.machines[k].leader = w.machines[leader].raftLog, leader
		}
	}
}

func (w *world) tell(k int, call lifecycle.Answer) {
	w.machines[k].calls = append(slices.Clip(w.machines[k].calls), call)
}

// exchange makes i call its members, as it does once a second.
func (w *world) exchange(i int) {
	m := &w.machines[i]
	for _, server := range m.servers {
		switch k := w.dial(i, string(server.Address)); {
		case k < 0 || k == i:
		case w.reaches(i, k):
			info := message.NodeInfo{Replaces: m.state.Record.Replaces, ReplacesExact: m.state.Record.Exact}
			if stop := m.state.Record.Stopped; stop != nil && stop.Cause == message.StopReplaced {
				info.ReplacedBy = stop
			}
			if len(info.Replaces) > 0 || info.ReplacedBy != nil {
				w.tell(k, lifecycle.Answer{Info: info})
			}
		default:
			_ = w.connect(i, k)
		}
	}
}

// connect returns why i cannot call k, or nil.
func (w *world) connect(i, k int) error {
	if k < 0 {
		return errSilent
	}
	a, b := &w.machines[i], &w.machines[k]
	switch {
	case a.cluster != 0 && b.cluster != 0 && a.cluster != b.cluster:
		w.tell(k, lifecycle.Answer{Address: a.address, Hello: a.hello(), Contact: lifecycle.Calls})
	case slices.Contains(b.known, a.id) && !slices.Contains(b.admitted, a.incarnation):
	default:
		return nil
	}
	return &peer.RefusedError{ByRemote: true, Reason: "refused"}
}

func (w *world) claim(i, k int) peer.Claim {
	m := &w.machines[i]
	claim := m.state.Claim()
	switch {
	case w.bug == copiesClaim && m.cluster > production:
		claim.Replaces += "," + short(w.machines[k].cluster)
	case w.bug == claimsNothing:
		claim.Replaces = ""
	}
	return claim
}

// identify makes i ask k for its hello.
func (w *world) identify(i, k int) peer.Hello {
	a, b := &w.machines[i], &w.machines[k]
	hello := b.hello()
	if b.cluster != 0 && a.cluster != b.cluster {
		call := lifecycle.Answer{Address: a.address, Hello: a.hello(), Contact: lifecycle.Asks}
		call.Hello.Claim, hello.Claim = w.claim(i, k), w.claim(k, i)
		w.tell(k, call)
	}
	return hello
}

func (w *world) status(i int, address string) lifecycle.Answer {
	k := w.dial(i, address)
	if err := w.connect(i, k); err != nil {
		return lifecycle.Answer{Address: address, Err: err}
	}
	m, f := &w.machines[k], w.facts(k)
	return lifecycle.Answer{Address: address, Hello: m.hello(), Info: message.NodeInfo{
		ID: m.id, ClusterID: f.ClusterID, Leader: f.Leader, LastTerm: 1, LastIndex: m.index, Members: m.known, Lost: m.state.Lost,
		InitialCluster: message.ListOf(f.InitialCluster), Peers: f.Peers, SetAside: f.SetAside, Serving: m.leader >= 0 && m.state.Reason == "",
		Replaces: m.state.Record.Replaces,
	}}
}

// round does what members.Life does: it decides after each call and each answer, and then once more to act.
func (w *world) round(i int) {
	m, f := &w.machines[i], w.facts(i)
	if w.order != answersFirst && !w.hearCalls(i, f) {
		return
	}
	f.Asked = lifecycle.Probes(m.state, f)
	for _, address := range f.Asked.Status {
		f.Statuses = append(f.Statuses, w.status(i, address))
		if _, goesOn := w.decide(i, f); !goesOn {
			return
		}
	}
	for _, address := range f.Asked.Hello {
		a := lifecycle.Answer{Address: address, Err: errSilent}
		if k := w.dial(i, address); k >= 0 {
			a.Hello, a.Err = w.identify(i, k), nil
		}
		f.Hellos = append(f.Hellos, a)
		if _, goesOn := w.decide(i, f); !goesOn {
			return
		}
	}
	if !w.hearCalls(i, f) {
		return
	}
	f.Complete = true
	action, _ := w.decide(i, f)
	outcome := lifecycle.Outcome{Kind: action.Kind, Via: action.Via}
	switch action.Kind {
	case lifecycle.Found:
		w.found(i, action.Members)
	case lifecycle.AskToJoin:
		outcome.Err = w.admit(i, action.Via)
	default:
		return
	}
	f = w.facts(i)
	f.Outcome = &outcome
	w.decide(i, f)
}

// hearCalls decides after each call that has arrived, and reports whether the process has survived that.
func (w *world) hearCalls(i int, f lifecycle.Facts) (goesOn bool) {
	calls := w.machines[i].calls
	w.machines[i].calls = nil
	for _, call := range calls {
		f.Calls = []lifecycle.Answer{call}
		if _, goesOn := w.decide(i, f); !goesOn {
			return false
		}
	}
	return true
}

// decide makes one decision, and reports whether the process has survived it.
func (w *world) decide(i int, f lifecycle.Facts) (action lifecycle.Action, goesOn bool) {
	m := &w.machines[i]
	state, action := lifecycle.Decide(m.state, f)
	if w.bug == reportsNothing {
		state.Conflict = ""
	}
	if action.Kind == lifecycle.Exit {
		w.noteExit(i)
		m.running = false
		return lifecycle.Action{}, false
	}
	if crash := m.crash; crash != never && !sameRecord(&state.Record, m.record) {
		m.crash = never
		if w.bug == actsBeforeItSaves {
			m.state = state
			w.noteState(i)
		}
		if crash == afterSave {
			m.record = &state.Record
		}
		w.start(i)
		return lifecycle.Action{}, false
	}
	m.state, m.record = state, new(state.Record)
	w.noteState(i)
	return action, true
}

// found bootstraps an empty cluster. members is empty unless i is the node that writes the first entry.
func (w *world) found(i int, members []message.InitialMember) {
	if len(members) == 0 {
		return
	}
	w.clusters++
	log := raftLog{cluster: w.clusters, index: 1}
	for _, member := range members {
		k := w.dial(i, member.PeerAddr)
		w.noteBootstrap(k)
		log = log.with(&w.machines[k])
	}
	for _, member := range members {
		w.machines[w.dial(i, member.PeerAddr)].raftLog = log
	}
}

func sameRecord(a, b *lifecycle.Record) bool {
	return slices.Equal(message.ToJSON(a), message.ToJSON(b))
}

// admit is the leader's answer to a node that asks for its place.
func (w *world) admit(i int, via string) error {
	m, k := &w.machines[i], i
	if via != "" {
		k = w.dial(i, via)
	}
	if err := w.connect(i, k); err != nil {
		return err
	}
	at := w.machines[k].leader
	if at < 0 || !w.linked(at, i) || w.machines[at].state.Refuses() {
		return counter.Errorf(counter.NoLeader, "no leader")
	}
	leader := &w.machines[at]
	if m.layout == "peers" && leader.layout != "peers" {
		return counter.Errorf(counter.InvalidRequest, "the leader runs without --peers")
	}
	w.noteJoin(i, leader.cluster)
	if old := leader.memberAt(m.address); !slices.Contains(leader.admitted, m.incarnation) {
		if old >= 0 && (m.layout != "peers" || !w.remove(at, old)) {
			return counter.Errorf(counter.OutcomeUnknown, "remove the member at this address")
		}
		leader.raftLog = leader.with(m)
	}
	m.cluster = leader.cluster
	w.replicate(at)
	w.exchange(at) // Membership.promote asks for a node's status before it gives it a vote
	return nil
}

// remove makes a leader remove the member at a position of its configuration, if a majority remains.
func (w *world) remove(at, position int) bool {
	leader := &w.machines[at]
	before := leader.raftLog
	if !leader.running || leader.leader != at || leader.state.Refuses() || before.admitted[position] == leader.incarnation {
		return false
	}
	leader.raftLog = before.without(position)
	if 2*w.count(at) <= len(leader.servers) {
		leader.raftLog = before
		return false
	}
	w.replicate(at)
	return true
}

func (w *world) newIncarnation(m *machine) {
	w.serial++
	m.incarnation = fmt.Sprint("later-", w.serial)
}

// acknowledges reports whether a write that is sent to a machine succeeds.
func (w *world) acknowledges(i int) bool {
	m := &w.machines[i]
	return m.running && m.leader >= 0 && w.reaches(m.leader, i) && !m.state.Refuses() && !w.machines[m.leader].state.Refuses()
}
