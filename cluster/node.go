package cluster

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/fsm"
	"tally/peer"
)

// Node is one member of a cluster. Its methods may be called from any goroutine.
type Node struct {
	config   Config
	logger   hclog.Logger
	metrics  *metrics
	tasks    *tasks
	machine  *fsm.Machine
	raft     *raftNode
	port     *peer.Port
	identity *identity
	data     *dataCheck
	progress progress

	members     *members
	clock       *clock
	leadership  *leadership
	limits      *callLimits
	disk        *diskSpace
	proposer    *proposer
	exchange    *exchange
	readIndexes *readIndexes
	membership  *membership
	joiner      *joiner
	forwarded   atomic.Int64 // changes that were sent to the leader and not answered yet
	reading     atomic.Int64 // reads of clients that were not answered yet
	caughtUp    atomic.Bool  // the last check of checkReads succeeded
	stopping    atomic.Bool  // see AnnounceStop
}

// Open starts the node. It returns before the node has found its cluster. Ready reports
// whether the node has found it, or what it waits for.
func Open(config Config) (_ *Node, err error) {
	n := &Node{
		config:  config,
		logger:  config.Logger.Named("cluster"),
		metrics: newMetrics(),
		tasks:   newTasks(),
		machine: config.Machine,
	}
	if n.identity, err = loadIdentity(config.Storage.Identity, config.Machine); err != nil {
		return nil, err
	}
	if err := checkOwnAddress(&config, n.identity); err != nil {
		return nil, err
	}
	n.raft = newRaftNode(&n.config, n.tasks)
	if n.data, err = openDataCheck(&n.config, n.raft, n.identity); err != nil {
		return nil, err
	}
	n.members = newMembers(n.raft, &n.progress, config.HTTPURL)
	n.leadership = newLeadership(n.raft, n.members)
	if err := n.openPort(); err != nil {
		return nil, err
	}
	bootstrapper := n.connectParts()
	if err := n.raft.open(&n.config, n.port, n.exchange); err != nil {
		return nil, errors.Join(err, n.port.Close())
	}
	if err := n.data.checkRestored(); err != nil {
		return nil, errors.Join(err, n.Close(context.Background()))
	}
	if config.Registerer != nil {
		if err := n.metrics.register(n, config.Registerer); err != nil {
			return nil, errors.Join(err, n.Close(context.Background()))
		}
	}
	n.start(bootstrapper)
	return n, nil
}

func (n *Node) openPort() (err error) {
	n.port, err = peer.Open(peer.Config{
		Network:    n.config.Network,
		ListenAddr: n.config.PeerAddr,
		TLS:        n.config.PeerTLS,
		NodeID:     n.config.NodeID,
		Self:       n.hello,
		Admit:      n.admit,
		OnHello:    n.members.connected,
		OnRefused:  n.refused,
		Resolve:    n.members.peerAddr,
		Logger:     n.config.Logger.Named("peer"),
		Registerer: n.config.Registerer,

		AdmitStream:    n.identity.adoptCluster,
		ConnectionsMax: n.config.PeerConnectionsMax,
	})
	n.data.port = n.port
	return err
}

// refused is called when another node has connected to this one and then refused it.
func (n *Node) refused(refusal *peer.RefusedError) {
	n.data.refused(refusal)
	n.progress.refused(refusal)
}

// hello returns the handshake message that this node sends on every peer connection.
func (n *Node) hello() peer.Hello {
	return peer.Hello{
		NodeID:       n.config.NodeID,
		Incarnation:  n.identity.incarnation(),
		ClusterID:    n.identity.clusterID(),
		PeerAddr:     n.config.peerAddr(n.port),
		HTTPURL:      n.config.HTTPURL,
		HighestLevel: uint8(n.machine.HighestLevel()),
		Progress:     n.data.found,
	}
}

// admit returns why the node at the other end of a connection is refused, or nil. A node
// without a Raft configuration admits all nodes. It has no data to protect, and the
// incarnations that it knows may come from a bootstrap that has to be repeated.
func (n *Node) admit(hello peer.Hello) error {
	<-n.raft.opened
	if !n.raft.bootstrapped() {
		return nil
	}
	if err := n.identity.admitLevel(hello); err != nil {
		return err
	}
	if n.raft.isMember(hello.NodeID) {
		if err := n.identity.readLog(n.config.Storage.Log, n.raft.LastIndex(), hello.NodeID); err != nil {
			return err
		}
	}
	if err := n.identity.admit(hello); err != nil {
		return err
	}
	return n.data.admitProcess(hello)
}

// connectParts creates the components that depend on the peer port.
func (n *Node) connectParts() *bootstrapper {
	config, logger := &n.config, n.logger
	guard := newTransferGuard(config.ElectionTimeout)
	n.clock = newClock(n.raft, config.Clock, logger)
	n.limits = &callLimits{Limits: config.Limits, clock: n.clock, machine: n.machine, metrics: n.metrics}
	n.disk = &diskSpace{config: config, logger: logger}
	n.proposer = newProposer(config, n.raft, n.clock, n.limits, n.disk, guard, n.metrics)
	n.exchange = &exchange{
		config: config, logger: logger, raft: n.raft, port: n.port, peerAddr: n.config.peerAddr(n.port),
		identity: n.identity, members: n.members, clock: n.clock, disk: n.disk, data: n.data, admit: n.admit,
	}
	n.readIndexes = newReadIndexes(config, n.raft, n.port, n.leadership, n.limits)
	n.membership = &membership{
		config: config, logger: logger, raft: n.raft, port: n.port, exchange: n.exchange,
		leadership: n.leadership, proposer: n.proposer, guard: guard, serving: make(chan struct{}, 1),
	}
	n.joiner = &joiner{
		config: config, logger: logger, raft: n.raft, port: n.port, startID: n.data.found.StartID,
		exchange: n.exchange, progress: &n.progress, askLeader: n.membership.route,
	}
	return &bootstrapper{
		config: config, logger: logger, raft: n.raft, port: n.port, exchange: n.exchange,
		identity: n.identity, progress: &n.progress,
	}
}

func (n *Node) start(bootstrapper *bootstrapper) {
	n.port.Handle(methodPropose, n.handlePropose)
	n.port.Handle(methodReadIndex, n.readIndexes.handleReadIndex)
	n.port.Handle(methodTerm, n.readIndexes.handleTerm)
	n.port.Handle(methodInfo, n.exchange.handle)
	n.port.Handle(methodMembership, n.membership.handle)
	n.port.Handle(methodBootstrap, bootstrapper.handlePlan)
	n.port.Serve()

	ctx := n.tasks.ctx
	n.tasks.start(func() { n.proposer.run(ctx) })
	n.tasks.start(n.proposer.answer)
	n.tasks.start(n.watchLeadership)
	n.tasks.start(n.exchangePeriodically)
	n.tasks.start(func() { n.disk.watch(ctx, n.membership) })
	n.tasks.start(func() { boundLogSize(ctx, &n.config, n.raft, n.logger) })
	n.tasks.start(func() { n.expire(ctx) })
	n.tasks.start(n.checkReads)
	// An interrupted join or bootstrap continues where it stopped.
	switch {
	case len(n.config.Join) > 0:
		n.tasks.start(func() { n.joiner.run(ctx) })
	case !n.raft.bootstrapped():
		n.tasks.start(func() { bootstrapper.run(ctx) })
	}
}

// checkReads periodically probes whether a linearizable read would succeed within RequestTimeout,
// and records the result in caughtUp.
func (n *Node) checkReads() {
	for {
		ctx, cancel := context.WithTimeout(n.tasks.ctx, n.config.RequestTimeout)
		_, refusal := n.waitLinearizable(ctx, counter.Caller{})
		cancel()
		if n.tasks.ctx.Err() != nil {
			return
		}
		// The node is not ready until the cluster ID is on disk. If it later restarts with outdated
		// data, it needs the ID to recognise a refusal from its own cluster and exit.
		// Later updates of the identity may fail on a full disk, which must not stop reads.
		caughtUp := refusal == nil && (n.identity.follow() == nil || n.identity.savedClusterID() != "")
		switch was := n.caughtUp.Swap(caughtUp); {
		case caughtUp && !was:
			n.logger.Info("caught up", "node", n.config.NodeID, "index", n.machine.AppliedIndex())
		case was && !caughtUp:
			n.logger.Warn("not ready: a linearizable read failed", "node", n.config.NodeID, "error", refusal)
		}
		pause := joinRetry
		if caughtUp {
			pause = exchangeInterval
		}
		if !sleep(n.tasks.ctx, pause) {
			return
		}
	}
}
