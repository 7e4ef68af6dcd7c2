package sim_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/httpapi"
	"tally/internal/testkit/need"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/sim"
	"tally/jepsen-lite/journal"
	"tally/server"
)

// TestPlantedBugsAreFound plants bugs. Each must make a run invalid.
func TestPlantedBugsAreFound(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		name      string
		planted   sim.Planted
		workloads []string
		check     string // one of the checks that must find it
	}{
		{"disks that ignore syncs", sim.Planted{UnsyncedLogs: true, Only: []string{"power-cut-all"}}, []string{"counter"}, "replay"},
		{"reads without the leader", sim.Planted{Configure: readLocally, Only: []string{"isolate-leader", "delay"}}, []string{"register"}, "real time"},
		{"a node that adds 1 too much", sim.Planted{Machine: addTooMuch, Only: []string{"hand-over"}}, []string{"several"}, "hashes"},
		{"ignored idempotency keys", sim.Planted{Machine: ignoreKeys, Only: []string{"reset", "kill-leader"}}, []string{"retry"}, "once"},
		{"lost events", sim.Planted{Configure: dropEvents, Only: []string{"hand-over"}}, []string{"watch"}, "watch"},
		{"changes refused without a reason", sim.Planted{Configure: refuse, Only: []string{"hand-over"}}, []string{"counter"}, "available"},
		{"acknowledged removals that are not made", sim.Planted{Configure: keepMembers, Only: []string{"join", "remove"}}, []string{"counter"}, "members"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			const seeds = 5
			for seed := range uint64(seeds) {
				plan := sim.NewPlan(seed)
				plan.Nodes, plan.Duration, plan.Rate, plan.Workloads = 3, 20*time.Second, 40, tt.workloads
				plan.Operated = true // where Only allows it
				report := sim.Run(t, t.TempDir(), plan, tt.planted)
				for _, result := range report.Verdict.Results {
					if result.Name == tt.check && result.Outcome == checker.Invalid {
						return
					}
				}
			}
			t.Errorf("%d runs have ended, and %s found nothing", seeds, tt.check)
		})
	}
}

// localReader answers reads from its own state without asking the leader.
type localReader struct{ httpapi.Backend }

func (b localReader) Read(ctx context.Context, caller counter.Caller, group string, keys []string, _ bool) (counter.Reading, error) {
	return b.Backend.Read(ctx, caller, group, keys, true)
}

func readLocally(config *server.Config) {
	config.Between.Backend = func(b httpapi.Backend) httpapi.Backend { return localReader{b} }
}

// refusing refuses the changes of every fourth request.
type refusing struct {
	httpapi.Backend
	requests atomic.Int64
}

func (b *refusing) ProposeAll(ctx context.Context, list []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	if b.requests.Add(1)%4 == 0 {
		refusal := counter.Errorf(counter.Overloaded, "too many changes are waiting")
		return make([]counter.Result, len(list)), slices.Repeat([]*counter.Error{refusal}, len(list))
	}
	return b.Backend.ProposeAll(ctx, list)
}

func refuse(config *server.Config) {
	config.Between.Backend = func(b httpapi.Backend) httpapi.Backend { return &refusing{Backend: b} }
}

// keepingMembers acknowledges the removal of members without removing them.
type keepingMembers struct{ httpapi.Backend }

func (b keepingMembers) RemoveMember(ctx context.Context, _ string) (counter.Cluster, error) {
	return b.Cluster(ctx)
}

func keepMembers(config *server.Config) {
	config.Between.Backend = func(b httpapi.Backend) httpapi.Backend { return keepingMembers{b} }
}

// lossyPublisher drops every twentieth event.
type lossyPublisher struct {
	fsm.Publisher
	changes int
}

func (p *lossyPublisher) Publish(revision uint64, events []counter.Event) {
	if len(events) > 0 {
		p.changes++
	}
	if p.changes%20 == 0 {
		events = nil
	}
	p.Publisher.Publish(revision, events)
}

func dropEvents(config *server.Config) {
	config.Between.Publisher = func(p fsm.Publisher) fsm.Publisher { return &lossyPublisher{Publisher: p} }
}

// changed is a state machine that applies other commands than those in the log.
type changed struct {
	*fsm.Machine
	change func(*fsm.Command)
}

func (c changed) Apply(entry *raft.Log) any { return c.ApplyBatch([]*raft.Log{entry})[0] }

func (c changed) ApplyBatch(entries []*raft.Log) []any {
	given := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		given[i] = entry
		command, err := fsm.DecodeCommand(entry.Data)
		if entry.Type != raft.LogCommand || err != nil || command.Type != fsm.TypeMutation {
			continue
		}
		c.change(&command)
		other := *entry
		other.Data = command.Append(nil)
		given[i] = &other
	}
	return c.Machine.ApplyBatch(given)
}

func ignoreKeys(_ string, machine *fsm.Machine) journal.Machine {
	return changed{machine, func(c *fsm.Command) { c.Mutation.IdempotencyKey = "" }}
}

// addTooMuch makes n2 apply one change with an operand that is 1 too great.
func addTooMuch(id string, machine *fsm.Machine) journal.Machine {
	changes := 0
	return changed{machine, func(c *fsm.Command) {
		if changes++; id == "n2" && changes == 30 {
			c.Mutation.Operations[0].Counters[0].Value++
		}
	}}
}
