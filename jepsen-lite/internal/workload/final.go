package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/jepsen-lite/history"
)

// FinalReads runs after all faults are healed and Run has returned. It makes one change through
// every node, which shows that the node serves and the log still grows. Then it reads every group
// and every ranking from every node, lets each watcher receive the remaining events, and records
// the nodes' state hashes at an equal index. An error means that the cluster did not recover before
// ctx ended, so the run proves nothing.
func (s *Suite) FinalReads(ctx context.Context) error {
	nodes := s.config.Nodes()
	if len(nodes) == 0 {
		return errors.New("final reads: the cluster has no members")
	}
	for _, node := range nodes {
		if err := s.finalChange(ctx, node); err != nil {
			return err
		}
	}
	if s.traffic["query"] != nil {
		if err := s.finalViews(ctx, nodes); err != nil {
			return err
		}
	}
	for _, node := range nodes {
		if err := s.readAll(ctx, node); err != nil {
			return err
		}
	}
	if s.traffic["contributed"] != nil {
		if err := s.finalRankings(ctx, nodes); err != nil {
			return err
		}
	}
	for i, w := range s.watchers {
		if err := w.drain(ctx, nodes[i%len(nodes)]); err != nil {
			return err
		}
	}
	for i := 0; i < len(nodes) && s.config.History && s.traffic["watch"] != nil; i++ {
		if err := s.readWholeHistory(ctx, nodes[i]); err != nil {
			return err
		}
	}
	return s.finalHashes(ctx, nodes)
}

// Probe makes a change and a linearizable read through every node and repeats each until it
// succeeds, because readiness alone proves too little. It returns an error if a node did not serve
// before ctx ended.
func (s *Suite) Probe(ctx context.Context) error {
	for _, node := range s.config.Nodes() {
		if err := s.ProbeNode(ctx, node); err != nil {
			return err
		}
	}
	return nil
}

// ProbeNode is Probe for one node.
func (s *Suite) ProbeNode(ctx context.Context, node Node) error {
	transport := s.newTransport()
	defer transport.CloseIdleConnections()
	c := s.newClient(lane{workload: "probe"}, node, transport, rand.New(rand.NewPCG(s.config.Seed, 0)))
	group := s.groups.take(c.lane, 2)[0]
	for _, part := range []history.Part{
		{Kind: history.Increase, Group: group, Counters: []history.Counter{{Key: "probes", Value: 1}}},
		{Kind: history.Read, Group: group},
	} {
		if err := untilOK(ctx, func() (history.Type, history.Reply) { return c.one(ctx, part) }); err != nil {
			return fmt.Errorf("%s through %s: %w", part, node.ID, err)
		}
	}
	return nil
}

// ReadProbes reads through a node what the probes have changed. It makes one attempt, which may fail.
func (s *Suite) ReadProbes(ctx context.Context, node Node) {
	transport := s.newTransport()
	defer transport.CloseIdleConnections()
	c := s.newClient(lane{workload: "probe"}, node, transport, rand.New(rand.NewPCG(s.config.Seed, 0)))
	c.one(ctx, history.Part{Kind: history.Read, Group: s.groups.one(c.lane)})
}

// finalGroup is changed once through every node at the end.
const finalGroup = "final-0"

func (s *Suite) finalClient(node Node, transport *http.Transport) *client {
	c := s.newClient(lane{workload: "final"}, node, transport, rand.New(rand.NewPCG(s.config.Seed, 0)))
	c.final = true
	return c
}

func (s *Suite) finalChange(ctx context.Context, node Node) error {
	c := s.finalClient(node, s.newTransport())
	defer c.http.CloseIdleConnections()
	part := history.Part{Kind: history.Increase, Group: finalGroup, Counters: []history.Counter{{Key: node.ID, Value: 1}}}
	return untilOK(ctx, func() (history.Type, history.Reply) { return c.one(ctx, part) })
}

// untilOK repeats an operation until it succeeds. Each attempt is a new invocation.
func untilOK(ctx context.Context, send func() (history.Type, history.Reply)) error {
	for {
		outcome, reply := send()
		switch {
		case outcome == history.TypeOK:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("not served in time: %s: %s", reply.Code, reply.Error)
		}
		sleep(ctx, failurePause)
	}
}

// finalReaders is how many groups are read concurrently.
const finalReaders = 8

func (s *Suite) readAll(ctx context.Context, node Node) error {
	groups := append(s.groups.all(), finalGroup)
	var next atomic.Int64
	var readers errgroup.Group
	transport := s.newTransport()
	defer transport.CloseIdleConnections()
	for range finalReaders {
		c := s.finalClient(node, transport)
		readers.Go(func() error {
			for {
				at := next.Add(1) - 1
				if at >= int64(len(groups)) {
					return nil
				}
				read := history.Part{Kind: history.Read, Group: groups[at]}
				if err := untilOK(ctx, func() (history.Type, history.Reply) { return c.one(ctx, read) }); err != nil {
					return err
				}
			}
		})
	}
	return readers.Wait()
}

// drain receives the remaining events. The node has applied all of them, because a linearizable
// read has succeeded there.
func (w *watcher) drain(ctx context.Context, node Node) error {
	defer w.http.CloseIdleConnections()
	for quiet := false; !quiet; {
		w.checkMemory(ctx, node)
		var err error
		quiet, err = w.poll(ctx, node, 0)
		if ctx.Err() != nil {
			return fmt.Errorf("watcher %s cannot catch up at %s: %w", w.name, node.ID, errors.Join(err, ctx.Err()))
		}
		if err != nil {
			sleep(ctx, failurePause)
		}
	}
	return nil
}

// view holds the fields of GET /v1/cluster that the suite uses.
type view struct {
	Members []struct {
		ID           string `json:"id"`
		Reachable    bool   `json:"reachable"`
		AppliedIndex uint64 `json:"appliedIndex"`
		StateHash    *struct {
			Index uint64 `json:"index"`
			Hash  string `json:"hash"`
		} `json:"stateHash"`
	} `json:"members"`
}

func (s *Suite) view(ctx context.Context, client *http.Client, node Node) (v view, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, node.URL+"/v1/cluster", nil)
	if err != nil {
		return v, err
	}
	response, err := client.Do(request)
	if err != nil {
		return v, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return v, err
	}
	if response.StatusCode != http.StatusOK {
		return v, fmt.Errorf("%s answers %s", node.ID, response.Status)
	}
	return v, json.Unmarshal(body, &v)
}

// record adds the hashes of a view to the history.
func (v *view) record(recorder *history.Recorder, final bool) {
	for _, m := range v.Members {
		if m.Reachable && m.StateHash != nil {
			recorder.Hash(history.NodeHash{Node: m.ID, Index: m.StateHash.Index, Hash: m.StateHash.Hash, Final: final})
		}
	}
}

// isEven reports whether all members have applied the same index and reported their hash for it.
func (v *view) isEven() bool {
	for _, m := range v.Members {
		first := v.Members[0]
		if !m.Reachable || m.StateHash == nil || m.AppliedIndex != first.AppliedIndex || m.StateHash.Index != m.AppliedIndex {
			return false
		}
	}
	return len(v.Members) > 0
}

// finalHashes asks each node until all of them have applied the whole log.
func (s *Suite) finalHashes(ctx context.Context, nodes []Node) error {
	client := &http.Client{Transport: s.newTransport()}
	defer client.CloseIdleConnections()
	for _, node := range nodes {
		for {
			v, err := s.view(ctx, client, node)
			if err == nil && v.isEven() {
				v.record(s.config.Recorder, true)
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("%s does not see all members at the end of the log: %w", node.ID, errors.Join(err, ctx.Err()))
			}
			sleep(ctx, failurePause)
		}
	}
	return nil
}

// hashInterval is how often the nodes' hashes are recorded during a run.
const hashInterval = time.Second

// sampleHashes records the nodes' state hashes until ctx ends.
func (s *Suite) sampleHashes(ctx context.Context) {
	client := &http.Client{Transport: s.newTransport()}
	defer client.CloseIdleConnections()
	for at := 0; ctx.Err() == nil; at++ {
		if nodes := s.config.Nodes(); len(nodes) > 0 {
			if v, err := s.view(ctx, client, nodes[at%len(nodes)]); err == nil {
				v.record(s.config.Recorder, false)
			}
		}
		sleep(ctx, hashInterval)
	}
}
