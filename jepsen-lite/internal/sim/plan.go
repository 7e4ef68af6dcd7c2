package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"tally/cluster"
	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/internal/workload"
	"tally/server"
)

// Plan holds the parameters of a run, derived from its seed. The seed also determines the details
// of each fault when it is injected.
type Plan struct {
	Seed      uint64
	Nodes     int           // at the start
	Operated  bool          // operators change the members during the run
	Peers     bool          // the nodes run with Config.Peers, and change the members themselves
	Duration  time.Duration // of the faults, in virtual time
	Rate      float64       // requests per second of all clients together
	Workloads []string

	TLS           bool          // nodes authenticate each other
	MonotonicLogs bool          // logs accept consecutive indexes only
	ShortLogs     bool          // nodes take snapshots very often; see SnapshotThreshold
	NoSnapshots   bool          // no snapshots, so a restart replays the whole log
	ScaledLogs    bool          // snapshots follow the size of the log, as with the default flags
	Latency       time.Duration // of the network, in one direction
	SyncTime      time.Duration // of a write to the log
	LatePublisher bool          // watchers learn of some changes late
	History       bool          // nodes keep a history, and the workload "watch" has consumers
	priorities    bool          // nodes have different leader priorities

	// Sites has the round trip from each site to a point between them all. The round trip between
	// two sites is the sum. nil means that the nodes are nearby.
	Sites []time.Duration

	badDisks bool     // disks are often slow or stall, and the storage timeout has its default
	throttle throttle // only with badDisks

	// Fields of server.Config.
	SnapshotThreshold, TrailingLogs  uint64
	AppendEntriesMax, WatchEventsMax int
	CommitTimeout                    time.Duration
}

const (
	// durationDefault is long enough for about ninety faults.
	durationDefault = 3 * time.Minute
	// rateDefault is the default number of requests per second. Retries and final reads bring it to
	// about ten.
	rateDefault = 8.5
	// rateLimited is the number of requests per second for the "limit" workload. It is high enough
	// that users reach the call limit.
	rateLimited = 20
)

// commitTimeouts returns the timeouts to choose from: Tally's default, the usual test value, and
// the Raft library's default. Repeated values are chosen more often. With a long timeout, followers
// learn late what is committed, which exposes more bugs. With a short one, empty messages use more
// of the processor.
func commitTimeouts() []time.Duration {
	product, usual, library := server.Default().CommitTimeout, 20*time.Millisecond, 50*time.Millisecond
	return []time.Duration{product, usual, usual, library, library, library, library, library}
}

// NewPlan returns the plan of a seed. Each seed has only a few workloads: many clients on a few
// counters find more bugs than a little of everything.
func NewPlan(seed uint64) Plan {
	options := []string{"bounded", "expiring", "held", "contributed"} // each seed has one of them
	random := rand.New(rand.NewPCG(seed, 0x706c616e))
	p := Plan{
		Seed:          seed,
		Nodes:         3,
		Duration:      durationDefault,
		Rate:          rateDefault,
		MonotonicLogs: random.IntN(3) == 0,
		ShortLogs:     random.IntN(2) == 0,
		Latency:       pick(random, 100*time.Microsecond, 300*time.Microsecond, 2*time.Millisecond),
		SyncTime:      pick(random, 0, time.Millisecond, 8*time.Millisecond),
		CommitTimeout: pick(random, commitTimeouts()...),
	}
	if random.IntN(8) == 0 {
		p.Nodes = 5
	}
	if random.IntN(12) == 0 {
		// The call limit is reached only if no other workload takes a share of the requests.
		p.Workloads, p.Rate = []string{"limit"}, rateLimited
	} else {
		names := slices.DeleteFunc(workload.Names(), func(name string) bool {
			return name == "limit" || name == "redis" || name == "query" || slices.Contains(options, name)
		})
		random.Shuffle(len(names), func(i, k int) { names[i], names[k] = names[k], names[i] })
		if p.Workloads = names[:2]; slices.Contains(p.Workloads, "watch") {
			p.Workloads = append(p.Workloads, "query")
		}
	}
	p.NoSnapshots = !p.ShortLogs && random.IntN(4) == 0
	p.SnapshotThreshold = pick(random, uint64(1), 5, 30)
	p.TrailingLogs = pick(random, uint64(1), 3, 10)
	p.AppendEntriesMax = pick(random, 1, 4, 16)
	if !p.ShortLogs && p.SyncTime+2*p.Latency > 4*time.Millisecond {
		// With one entry at a time, a node that joins late would need more than proofTimeout for the
		// whole log.
		p.AppendEntriesMax = max(p.AppendEntriesMax, 4)
	}
	p.WatchEventsMax = pick(random, 1, 10, 200)
	p.LatePublisher = p.ShortLogs && random.IntN(2) == 0 // replaying a long log would take seconds
	if random.IntN(2) == 0 {
		p.Operated, p.Nodes = true, 1+random.IntN(3)
	}
	p.TLS = random.IntN(8) == 0
	if len(p.Workloads) == 2 {
		p.Workloads = append(p.Workloads, pick(random, options...))
	}
	p.Peers = seed%peersEvery == 0
	p.History = seed%4 == 1
	p.ScaledLogs = seed%5 == 4 && !p.NoSnapshots
	p.priorities = slices.Contains([]uint64{5, 6, 7, 10}, seed%11)
	if isDistant(seed) {
		p = p.spreadOut(random)
	}
	if hasBadDisks(seed) {
		p.badDisks, p.throttle = true, newThrottle(random, p.Duration)
	}
	return p
}

// peersEvery is how many seeds there are for each one with Plan.Peers.
const peersEvery = 6

// limitedTo returns the plan with the kind of cluster that the named faults need. nil means any. A
// cluster with Peers begins with three nodes, and has no operators.
func (p Plan) limitedTo(only []string) Plan {
	if only != nil {
		isNamed := func(k kind) bool { return slices.Contains(only, k.name) }
		p.Peers = slices.ContainsFunc(slices.Concat(peerKinds(), settingKinds()), isNamed)
		p.badDisks = slices.ContainsFunc(badDiskKinds(), isNamed)
	}
	if p.badDisks {
		p.AppendEntriesMax = server.Default().AppendEntriesMax // a slow disk needs large batches
	} else {
		p.throttle = throttle{}
	}
	if p.isThrottled() {
		// These runs add no members. A smaller cluster would recover for most of the time, and serve too
		// little to prove anything.
		p.Nodes = max(p.Nodes, 3)
	}
	if p.Peers {
		p.Operated, p.Nodes = false, 3
	}
	return p
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// Command returns the command that runs the seed.
func (p Plan) Command() string { return fmt.Sprintf("scripts/sim.sh --seeds 1 --seed %d", p.Seed) }

// configure lowers the limits that would take long to reach.
func (p Plan) configure(config *server.Config) {
	config.CommitTimeout = p.CommitTimeout
	config.WatchEventsMax = p.WatchEventsMax
	config.ProposalsMax = 256
	config.AppendEntriesMax = p.AppendEntriesMax
	config.StorageTimeout = p.storageTimeout()
	if p.priorities {
		config.LeaderPriority = p.priority(config.NodeID)
	}
	config.History = 0
	if p.History {
		config.History, config.HistoryChosen = 72*time.Hour, true // longer than any clock is wrong
	}
	if p.LatePublisher {
		config.Between.Publisher = func(inner fsm.Publisher) fsm.Publisher { return &latePublisher{Publisher: inner} }
	}
	switch {
	case p.ShortLogs:
		config.SnapshotInterval = 2 * time.Second
		config.SnapshotThreshold = p.SnapshotThreshold
		config.TrailingLogs = p.TrailingLogs
	case !p.NoSnapshots:
		config.SnapshotThreshold = 200
	}
	if p.ScaledLogs {
		config.Between.Settings = p.scaleLogs
	}
}

// storageTimeout returns how long a disk may hang. With the default, one hang takes the time of many
// faults, so most seeds have less.
func (p Plan) storageTimeout() time.Duration {
	if p.badDisks {
		return server.Default().StorageTimeout
	}
	return 4 * faultySyncMax // an operation takes up to three syncs
}

// priority returns the leader priority of a node. In half of the seeds, two of three nodes have the same.
func (p Plan) priority(node string) int {
	levels := 2 + p.Seed%2
	return int((p.Seed/2 + uint64(node[len(node)-1])) % levels)
}

// scaleLogs sets a limit for the log that a run reaches many times. Operators cannot set so small a one.
func (p Plan) scaleLogs(s cluster.Settings) cluster.Settings {
	s.ScaleWithState, s.LogBytesMax = true, 32<<10
	s.SnapshotThreshold, s.TrailingLogs = p.SnapshotThreshold, p.TrailingLogs
	if p.ShortLogs {
		s.LogBytesMax = 2 << 10
	}
	return s
}

// latePublisher delays every third event, as a busy thread would.
type latePublisher struct {
	fsm.Publisher
	changes int
}

// publishDelay is longer than a request takes.
const publishDelay = 10 * time.Millisecond

// Publish implements fsm.Publisher.
func (p *latePublisher) Publish(revision uint64, events []counter.Event) {
	if p.changes++; p.changes%3 == 0 {
		time.Sleep(publishDelay)
	}
	p.Publisher.Publish(revision, events)
}
