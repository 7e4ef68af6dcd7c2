package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"tally/jepsen-lite/history"
)

// Node is a node with its address for clients.
type Node struct {
	ID  string
	URL string
	// Redis is the address for Redis clients. Only the workload "redis" needs it.
	Redis string
}

// Config describes the traffic.
type Config struct {
	// Nodes returns the current members, running or not. A node's clients start when it appears and
	// end when it is gone.
	Nodes func() []Node
	// Recorder records the history.
	Recorder *history.Recorder
	// Seed decides what is sent. Time and order also depend on the cluster.
	Seed uint64
	// Rate is the number of requests per second of all clients. 0 means no limit.
	Rate float64
	// Clients is the number of clients per workload and node. 0 means 1.
	Clients int
	// Names are the workloads to run. Empty means all.
	Names []string
	// History means that the nodes keep a history. The workload "watch" then has consumers.
	History bool
	// Audience makes most group watchers users, whose backlog a node may skip.
	Audience bool
	// ClusterStart returns the revision with which the cluster of a revision began. nil means 0.
	ClusterStart func(revision uint64) uint64
	// Timeout is how long a client waits for a reply. 0 means 7 s. If it is shorter than the nodes'
	// request timeout, clients never receive "outcome unknown".
	Timeout time.Duration
	// Dial connects to the nodes. nil means the machine's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// traffic is one workload. turn sends one request, or a few that belong together. Many clients call
// it concurrently.
type traffic interface {
	turn(ctx context.Context, c *client)
}

// Names returns all workloads in the order of the package comment.
func Names() []string {
	return []string{"register", "counter", "ticket", "retry", "several", "batch", "watch", "limit", "edges", "bounded", "expiring", "held", "contributed", "redis", "query", "delivered", "bulk"}
}

// Suite is the traffic of one run. Call Run while faults are made, and FinalReads once after they
// are healed.
type Suite struct {
	config   Config
	pace     *pace
	groups   *groups
	traffic  map[string]traffic
	watchers []*watcher
}

// New returns a suite that has sent nothing yet.
func New(config Config) (*Suite, error) {
	if config.Clients == 0 {
		config.Clients = 1
	}
	if config.Timeout == 0 {
		config.Timeout = 7 * time.Second
	}
	if config.Dial == nil {
		config.Dial = new(net.Dialer).DialContext
	}
	if len(config.Names) == 0 {
		config.Names = Names()
	}
	if config.Nodes == nil || config.Recorder == nil {
		return nil, errors.New("a suite needs nodes and a recorder")
	}
	s := &Suite{config: config, pace: newPace(config.Rate), groups: newGroups(), traffic: map[string]traffic{}}
	for _, name := range config.Names {
		t, err := s.newTraffic(name)
		if err != nil {
			return nil, err
		}
		s.traffic[name] = t
	}
	return s, nil
}

func (s *Suite) newTraffic(name string) (traffic, error) {
	switch name {
	case "register":
		return newRegister(s.groups), nil
	case "counter":
		return &counting{groups: s.groups}, nil
	case "ticket":
		return &ticket{groups: s.groups}, nil
	case "retry":
		return &retry{groups: s.groups, suite: s}, nil
	case "several":
		return &several{groups: s.groups}, nil
	case "batch":
		return &batch{groups: s.groups}, nil
	case "watch":
		if s.watchers = newWatchers(s); s.config.History {
			s.addConsumers()
		}
		return &watched{groups: s.groups}, nil
	case "limit":
		return &limited{groups: s.groups}, nil
	case "edges":
		return &edges{groups: s.groups}, nil
	case "bounded":
		return s.newGenerated(boundedChange), nil
	case "expiring":
		return s.newGenerated(expiringChange), nil
	case "held":
		return s.newGenerated(heldChange), nil
	case "contributed":
		return s.newContributed(), nil
	case "delivered":
		return &delivered{groups: s.groups, suite: s}, nil
	case "bulk":
		return &bulk{groups: s.groups, suite: s}, nil
	case "query":
		s.groups.keep(queriedA)
		s.groups.keep(queriedB)
		return queried{}, nil
	case "redis":
		return &counted{groups: s.groups, limiters: limiters{groups: s.groups}}, nil
	}
	return nil, fmt.Errorf("there is no workload %q; there are %v", name, Names())
}

// SetRate changes Config.Rate while the suite runs.
func (s *Suite) SetRate(rate float64) { s.pace.set(rate) }

// nodesInterval is how often Config.Nodes is called.
const nodesInterval = 100 * time.Millisecond

// Run sends requests until ctx ends, and returns when the last one has a reply or has timed out. It
// returns the recorder's error, if any.
func (s *Suite) Run(ctx context.Context) error {
	var running sync.WaitGroup
	for _, w := range s.watchers {
		running.Go(func() { w.run(ctx) })
	}
	for i := 0; i < viewers && s.traffic["query"] != nil; i++ {
		running.Go(func() {
			s.newViewer(fmt.Sprint("viewer-", i+1)).run(ctx, rand.New(rand.NewPCG(s.config.Seed, 1<<62|uint64(i))))
		})
	}
	running.Go(func() { s.sampleHashes(ctx) })
	stops := map[Node]context.CancelFunc{} // each stops one node's clients
	for number := 0; ctx.Err() == nil && s.config.Recorder.Err() == nil; sleep(ctx, nodesInterval) {
		nodes := s.config.Nodes()
		for node, stop := range stops {
			if !slices.Contains(nodes, node) {
				stop()
				delete(stops, node)
			}
		}
		for _, node := range nodes {
			if stops[node] == nil {
				number++
				stops[node] = s.startClients(ctx, node, number, &running)
			}
		}
	}
	for _, stop := range stops {
		stop()
	}
	running.Wait()
	return s.config.Recorder.Err()
}

// laneClients is how many clients of one node share a lane.
const laneClients = 2

// startClients starts the clients of a node.
func (s *Suite) startClients(ctx context.Context, node Node, number int, running *sync.WaitGroup) (stop context.CancelFunc) {
	ctx, stop = context.WithCancel(ctx)
	transport := s.newTransport()
	var clients sync.WaitGroup
	for at, name := range s.config.Names {
		for i := range s.config.Clients {
			random := rand.New(rand.NewPCG(s.config.Seed, uint64(number)<<32|uint64(at)<<16|uint64(i)))
			c := s.newClient(lane{name, i / laneClients}, node, transport, random)
			clients.Go(func() { s.runClient(ctx, c) })
		}
	}
	running.Go(func() {
		clients.Wait()
		transport.CloseIdleConnections()
	})
	return stop
}

// runClient sends a client's requests until ctx ends. The last one is completed first.
func (s *Suite) runClient(ctx context.Context, c *client) {
	for s.config.Recorder.Err() == nil && s.pace.wait(ctx) == nil {
		s.traffic[c.lane.workload].turn(ctx, c)
	}
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
