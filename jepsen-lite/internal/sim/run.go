package sim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/workload"
	"tally/jepsen-lite/journal"
	"tally/server"
)

// Planted is a bug that a simulation must find. The zero value is none.
type Planted struct {
	// Configure changes the configuration of every node.
	Configure func(*server.Config)
	// Machine replaces the state machine of a new process.
	Machine func(id string, machine *fsm.Machine) journal.Machine
	// UnsyncedLogs makes disks report syncs of the log without doing them.
	UnsyncedLogs bool
	// Only lists the kinds of faults to inject. nil means all except for surges.
	Only []string
}

const (
	// quietTime is the time without faults at the start.
	quietTime = time.Second
	// finalLimit is the time limit of the final reads.
	finalLimit = 2 * time.Minute
	// wallLimit is the real-time limit of a run, about a hundred times its usual duration.
	wallLimit = 5 * time.Minute
)

// Run simulates the plan in its own synctest bubble and checks the result. The folder dir gets the
// same files as from jepsen-lite: history, journals, and the nodes' logs.
func Run(t *testing.T, dir string, plan Plan, planted Planted) *Report {
	t.Helper()
	plan = plan.limitedTo(planted.Only)
	r := &Report{Plan: plan}
	// Start the watchdog outside the bubble, so that it fires even if virtual time is stuck.
	defer time.AfterFunc(wallLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d has not ended after %v of wall time\nrepeat it: %s", plan.Seed, wallLimit, plan.Command()))
	}).Stop()
	synctest.Test(t, func(t *testing.T) { simulate(t, dir, r, planted) })
	var err error
	// Simulated operators replace nodes without waiting for their history.
	if r.Verdict, err = checker.Check(dir, checker.Config{Floors: plan.floors(), GapsAllowed: true}); err != nil {
		r.Troubles = append(r.Troubles, err.Error())
	}
	return r
}

// floors returns how much a run must have done to prove anything.
func (p Plan) floors() checker.Floors {
	seconds := p.Duration.Seconds()
	floors := checker.Floors{
		PerKind: 1, Operations: int(p.Rate * seconds / 4), Faults: int(seconds / 10), Served: 0.2,
		// These are several times the usual values.
		UnknownMax: 0.12, GapMax: 5 * time.Second, RefusedMax: 0.05,
	}
	if p.badDisks { // faults last longer, and clients wait or time out meanwhile
		floors.Operations /= 4
		floors.Faults /= 3
		floors.UnknownMax = 0.3
	}
	if p.isThrottled() { // the election after a fault takes seconds
		floors.GapMax, floors.RefusedMax = slowServiceLimit, 0.3
	}
	return floors
}

// simulate runs the plan. Run checks the result.
func simulate(t *testing.T, dir string, r *Report, planted Planted) {
	start := time.Now()
	w := newWorld(t, dir, r.Plan, planted)
	n := newNemesis(w)
	if err := exercise(w, n); err != nil {
		w.violation("%v", err)
	}
	for _, node := range w.cluster.Nodes() {
		node.Crash()
	}
	err := errors.Join(w.recorder.Close(), os.WriteFile(filepath.Join(dir, "nodes.log"), []byte(w.cluster.Log()), 0o644))
	for _, j := range w.journals {
		err = errors.Join(err, j.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	r.Made, r.Troubles, r.Violations = n.made, n.troubles, w.violations
	r.Virtual = time.Since(start)
}

// exercise runs clients and faults, heals everything, and does the final reads. An error means that
// the cluster does not recover.
func exercise(w *world, n *nemesis) error {
	if w.plan.Peers {
		w.disagreeAtFirst()
	}
	w.recorder.Begin(history.Run{Seed: w.plan.Seed, Nodes: ids(w.endpoints())})
	var err error
	w.suite, err = workload.New(workload.Config{
		Nodes: w.endpoints, Recorder: w.recorder, Dial: w.dial, Clients: w.plan.clients(),
		Seed: w.plan.Seed, Rate: w.plan.Rate, Names: w.plan.Workloads, History: w.plan.History,
	})
	if err != nil {
		return err
	}
	if err := w.settle(); err != nil {
		return err
	}
	if w.planted.UnsyncedLogs { // only now, so that the cluster keeps its first entries
		w.unsyncedLogs = true
		for _, member := range w.nodes() {
			w.healDisk(member)
		}
	}
	ctx, stopClients := context.WithCancel(context.Background())
	clients := make(chan error, 1)
	go func() { clients <- w.suite.Run(ctx) }()
	time.Sleep(quietTime)
	faultErr := n.run()
	stopClients()
	if err := errors.Join(faultErr, <-clients); err != nil {
		return err
	}
	if err := w.settle(); err != nil {
		return err
	}
	final, cancel := context.WithTimeout(context.Background(), finalLimit)
	defer cancel()
	return w.suite.FinalReads(final)
}

func ids(nodes []workload.Node) []string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.ID)
	}
	return list
}
