package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/overload/admission"
	"tally/internal/replication/peer"
)

// admitter owns the admission control of a node.
type admitter struct {
	*admission.Controller
	poller    *admission.Poller // nil on a simulated network
	stop      context.CancelFunc
	measuring sync.WaitGroup
}

func (n *Node) openAdmission() (_ *admitter, err error) {
	a := new(admitter)
	config := admission.Config{
		HasLeader:    n.gate.hasLeader,
		Connections:  n.clients.Used,
		ProposalsMax: n.config.ProposalsMax,
	}
	if _, isTCP := n.config.Network.(peer.TCP); isTCP {
		if a.poller, err = admission.OpenPoller(); err != nil {
			return nil, err
		}
		config.Scheduler = a.poller
	}
	ctx, cancel := context.WithCancel(context.Background())
	a.stop = cancel
	if limit := n.config.MemoryBytesMax; limit > 0 {
		config.Memory = &admission.Memory{LimitBytes: limit, Connections: n.clients.Used}
		a.measuring.Go(func() { config.Memory.Run(ctx) })
	}
	a.Controller = admission.New(config)
	own := prometheus.NewRegistry() // reading all metrics of the node would touch its disk
	if err := errors.Join(a.Metrics.Register(n.config.Metrics), a.Metrics.Register(own)); err != nil {
		return nil, errors.Join(err, a.close())
	}
	a.measuring.Go(func() { n.overload.measure(ctx, own, n.config.Logger) })
	return a, nil
}

const (
	// readDrainTimeout is how long a node that stops reads the requests that it has received.
	readDrainTimeout = 3 * time.Second
	// queueDrainTimeout is how long it then lets waiting requests begin.
	queueDrainTimeout = time.Second
)

func (a *admitter) beginStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readDrainTimeout)
	defer cancel()
	a.BeginStop(ctx)
}

func (a *admitter) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, queueDrainTimeout)
	defer cancel()
	a.Drain(ctx)
}

func (a *admitter) close() error {
	a.stop()
	a.measuring.Wait()
	a.Close()
	if a.poller == nil {
		return nil
	}
	return a.poller.Close()
}
