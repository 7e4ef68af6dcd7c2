//go:build linux

package nemesis

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/workload"
)

const (
	// A connected majority must serve within serviceLimit, or serviceElections if those take longer.
	serviceLimit     = 20 * time.Second
	serviceElections = 10
	// A second counts toward that limit only if the nodes answer /livez within promptLimit.
	// Slower nodes may lack the CPU time to keep a leader.
	promptLimit = 250 * time.Millisecond
	// After busyFactor times the limit, the wait ends without a verdict.
	busyFactor = 3
)

// expectServiceWithout declares that the fault leaves all other machines healthy and connected. If
// they are a majority, Hold then lasts until each of them has served a change and a read.
func (i *Injection) expectServiceWithout(lost []*proc.Machine) {
	if rest := i.others(lost); i.alone && i.suite != nil && len(rest) >= i.majority() {
		i.survivors = rest
	}
}

// requireService returns an error that wraps ErrPromise if the survivors do not serve.
func (i *Injection) requireService() error {
	if len(i.survivors) == 0 {
		return nil
	}
	err := awaitService(i.Context, survivors{i.survivors, i.suite}, max(serviceLimit, serviceElections*i.schedule.Election))
	if err != nil {
		return fmt.Errorf("with %s running and connected, %w", names(i.survivors), err)
	}
	return nil
}

// servers are the nodes that must serve during a fault.
type servers interface {
	// serve repeats requests until all nodes have served them, or ctx ends.
	serve(ctx context.Context) error
	// ping returns nil if all nodes answer a request that needs no other node.
	ping(ctx context.Context) error
	// lackVotes reports whether the nodes are known not to be a majority of the voters.
	lackVotes(ctx context.Context) bool
}

// awaitService waits until the nodes serve. It blames them only for time in which they had the CPU.
func awaitService(ctx context.Context, nodes servers, limit time.Duration) error {
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithTimeout(ctx, busyFactor*limit)
	defer cancel()
	served := make(chan error, 1)
	probing.Go(func() { served <- nodes.serve(ctx) })

	for waited := time.Duration(0); waited < limit; {
		select {
		case err := <-served:
			if err != nil {
				return fmt.Errorf("the nodes were too slow to show whether a majority serves; is the machine busy? %w", err)
			}
			return nil
		case <-time.After(time.Second):
		}
		if answerPromptly(ctx, nodes) {
			waited += time.Second
		}
	}
	if nodes.lackVotes(context.WithoutCancel(ctx)) {
		return nil
	}
	cancel()
	if err := <-served; err != nil {
		return fmt.Errorf("%w: a majority did not serve for %v: %w", ErrPromise, limit, err)
	}
	return nil
}

func answerPromptly(ctx context.Context, nodes servers) bool {
	ctx, cancel := context.WithTimeout(ctx, promptLimit)
	defer cancel()
	return nodes.ping(ctx) == nil
}

// survivors are the servers of a real cluster.
type survivors struct {
	machines []*proc.Machine
	suite    *workload.Suite
}

func (s survivors) serve(ctx context.Context) error {
	for _, m := range s.machines {
		if err := s.suite.ProbeNode(ctx, workload.Node{ID: m.Node(), URL: m.URL()}); err != nil {
			return err
		}
	}
	return nil
}

func (s survivors) ping(ctx context.Context) error {
	transport := &http.Transport{DisableKeepAlives: true}
	for _, m := range s.machines {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL()+"/livez", nil)
		if err != nil {
			return err
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		response.Body.Close()
	}
	return nil
}

// lackVotes can be true soon after a node has joined, because it gets its vote later.
func (s survivors) lackVotes(ctx context.Context) bool {
	alive := map[string]bool{}
	for _, m := range s.machines {
		alive[m.PeerAddr()] = true
	}
	for _, m := range s.machines {
		view, err := m.View(ctx)
		if err != nil {
			continue
		}
		var voters, votes int
		for _, member := range view.Members {
			if member.Voter {
				voters++
			}
			if member.Voter && alive[member.PeerAddr] {
				votes++
			}
		}
		if votes <= voters/2 {
			return true
		}
	}
	return false
}
