//go:build linux

package main

import (
	"context"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/command"
	"tally/jepsen-lite/internal/finding"
	"tally/jepsen-lite/internal/nemesis"
	"tally/jepsen-lite/internal/nodeconfig"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/report"
	"tally/jepsen-lite/internal/schedule"
	"tally/jepsen-lite/internal/workload"
)

// Time limits for the parts of a run that depend on the cluster.
const (
	startLimit = 30 * time.Second
	finalLimit = 2 * time.Minute
	quietTime  = 2 * time.Second // without faults, at the start
	// requestWaitMax limits how long faults and clients wait for the nodes' request timeout.
	requestWaitMax = 15 * time.Second
	// clientTimeoutMin lets a busy machine deliver a reply, however short that timeout is.
	clientTimeoutMin = 7 * time.Second
)

// record has everything known about a run except for its history. It is stored as run.json.
type record struct {
	Command []string          `json:"command"`
	Seed    uint64            `json:"seed"`
	Version string            `json:"version"`
	Started time.Time         `json:"started"`
	Began   time.Time         `json:"began"` // start of the history's clock
	Nodes   int               `json:"nodes"`
	Can     proc.Capabilities `json:"capabilities"`
	// Skipped are the requested faults that are impossible here.
	Skipped []nemesis.Skip  `json:"skipped"`
	Faults  []nemesis.Fault `json:"faults"`
	Leaders []report.Leader `json:"leaders"`
	// NeverProved are the possible faults that were not injected, or had no effect.
	NeverProved []string `json:"neverProved"`
	// Violations lists guarantees that nodes broke. Troubles lists problems that make the run
	// inconclusive.
	Violations []string `json:"violations"`
	Troubles   []string `json:"troubles"`
	// Interrupted means that the run was interrupted, so it is not checked.
	Interrupted bool    `json:"interrupted,omitempty"`
	Seconds     float64 `json:"seconds"`
	// Checksums has the SHA-256 of the files that the checker reads, by name.
	Checksums map[string]string `json:"checksums"`
}

// run executes one test run and returns its exit code. The folder must have the program under test.
// All processes, mounts and connections have ended when run returns.
func run(s settings, folder, shared string) (code int, err error) {
	ctx, release := stopOnSignal()
	defer release()
	lock, err := proc.Lock(folder)
	if err != nil {
		return exitUnknown, err
	}
	defer lock.Close()

	r := &record{Command: os.Args, Seed: s.Seed, Version: versionOf(folder), Started: time.Now(), Nodes: s.Nodes, Can: proc.Probe(folder)}
	kinds, skipped := nemesis.Possible(s.kinds(), s.Nodes, r.Can)
	r.Skipped = skipped
	can := r.Can
	if s.Exec != "" {
		r.Can = proc.Capabilities{} // its faults need no root, so only skipped faults are reported
	}
	introduce(r, s, folder, shared, kinds)

	if err := play(ctx, s, r, folder, kinds, can); err != nil {
		r.Troubles = append(r.Troubles, err.Error())
	}
	r.Interrupted = ctx.Err() != nil
	r.Seconds = time.Since(r.Started).Seconds()
	if r.Checksums, err = checksums(folder); err != nil {
		return exitUnknown, err
	}
	verdict, err := judge(r, s, folder)
	if err := errors.Join(err, writeJSON(filepath.Join(folder, "run.json"), r), writeReport(r, verdict, folder)); err != nil {
		return exitUnknown, err
	}
	code = conclude(r, verdict)
	fmt.Println("report:", filepath.Join(folder, report.PageFile))
	return code, nil
}

// introduce prints the run's settings and the faults that this machine does not support.
func introduce(r *record, s settings, folder, shared string, kinds []nemesis.Kind) {
	fmt.Printf("jepsen-lite: %s, seed %d, %d nodes, %v, %d kinds of fault\nfolder: %s\n", r.Version, r.Seed, s.Nodes, s.Time, len(kinds), folder)
	if shared != "" {
		fmt.Println("not isolated:", strings.ReplaceAll(shared, "\n", ": "))
	}
	for what, why := range r.Can.Missing {
		fmt.Printf("not possible here: %s (%s)\n", what, strings.ReplaceAll(why, "\n", "; "))
	}
	for _, skip := range r.Skipped {
		fmt.Printf("skipped: %s (%s)\n", skip.Kind, strings.ReplaceAll(skip.Reason, "\n", "; "))
	}
}

// play starts, exercises and stops the cluster. It records violations in r, and returns an error if
// the run is inconclusive.
func play(ctx context.Context, s settings, r *record, folder string, kinds []nemesis.Kind, can proc.Capabilities) (err error) {
	if err := requireFaults(s, kinds, r.Skipped); err != nil {
		return err
	}
	nodes, err := nodeconfig.Parse(s.NodeFlags)
	if err != nil {
		return fmt.Errorf("--node-flags: %w", err)
	}
	if err := writeJSON(filepath.Join(folder, nodeconfig.File), nodes); err != nil {
		return err
	}
	proxies := &command.Proxies{}
	if s.Exec != "" {
		if proxies, err = command.Listen(s.Nodes); err != nil {
			return err
		}
		defer proxies.Close()
	}
	cluster, err := proc.Open(proc.Config{
		Dir: folder, Binary: proc.BinaryPath(folder), Flags: s.nodeFlags(), TLS: s.TLS, Peers: s.Peers, ClientURLs: proxies.URLs(),
		RoundTrip: s.RoundTrip, Token: s.Token, SlowSyncs: slices.ContainsFunc(kinds, delaysSyncs),
		Machines: s.Nodes, DiskBytes: s.DiskMiB << 20, Can: can, Archive: s.archives(), ArchiveDirectory: s.Directory,
	})
	if err != nil {
		return fmt.Errorf("create the machines: %w", err)
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	if err := within(ctx, startLimit, cluster.Start); err != nil {
		r.Violations = append(r.Violations, panics(cluster)...)
		return startFailure(cluster, err)
	}

	r.Began = time.Now()
	clock := history.NewClock()
	recorder, err := history.Open(filepath.Join(folder, checker.HistoryFile), clock)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, recorder.Abandon()) }()
	recorder.Begin(history.Run{Seed: s.Seed, Command: r.Command, Nodes: nodeIDs(cluster), Version: r.Version, Started: r.Began.Format(time.RFC3339Nano)})
	stopObserving := observeLeaders(cluster, clock)
	faults := nemesis.Config{
		Cluster: cluster, Kinds: kinds, Recorder: recorder, Clock: clock,
		Seed: s.Seed, Interval: s.Interval, Together: s.Together, Report: printFault,
		Schedule: schedule.Schedule{
			Steps: s.Steps, EveryKind: s.EveryKind, StorageTimeout: nodes.StorageTimeout,
			Long: min(nodes.RequestTimeout, requestWaitMax) + time.Second, Election: nodes.HeartbeatTimeout + nodes.ElectionTimeout,
		},
	}
	switch {
	case s.Exec != "":
		err = exerciseCommand(ctx, s, r, folder, faults, proxies)
	case len(s.Shipped) > 0:
		faults.Schedule.Long = 0 // its own kinds last until the clients have failed over
		err = exerciseShipped(ctx, s, r, folder, faults)
	default:
		err = exercise(ctx, s, r, faults)
	}
	r.Leaders = stopObserving()
	r.Violations = slices.Concat(r.Violations, unexpectedExits(cluster, r.Began), panics(cluster))
	if err != nil {
		return err // without its last line, the history is known to be incomplete
	}
	if err := cluster.Stop(); err != nil {
		r.Violations = append(r.Violations, err.Error())
	}
	return errors.Join(recorder.Close(), sampleArchive(ctx, s, cluster.Archive(), folder))
}

// exercise runs clients and faults, heals everything, and does the final reads.
func exercise(ctx context.Context, s settings, r *record, faults nemesis.Config) error {
	cluster, recorder, clock := faults.Cluster, faults.Recorder, faults.Clock
	workload.SilenceRedis()
	suite, err := workload.New(workload.Config{
		Nodes: func() []workload.Node { return endpoints(cluster) }, Recorder: recorder,
		Seed: s.Seed, Rate: s.Rate, Clients: s.Clients, Names: s.Workloads, History: s.History,
		Audience: s.Audience, ClusterStart: cluster.StartOf, Timeout: clientTimeout(faults.Schedule),
	})
	if err != nil {
		return err
	}
	clientsCtx, stopClients := context.WithCancel(ctx)
	defer stopClients()
	clients := make(chan error, 1)
	go func() { clients <- suite.Run(clientsCtx) }()
	timer := time.AfterFunc(quietTime+s.Time-s.FullRate, func() {
		if s.FullRate > 0 {
			suite.SetRate(0)
			fmt.Printf("%6.1fs  clients send without a rate limit\n", clock().Seconds())
		}
	})
	defer timer.Stop()

	faults.Suite = suite
	faults.Probe, faults.AwaitHistory = suite.Probe, suite.AwaitHistory
	healBucket := tormentBucket(ctx, s, cluster.Archive())
	faultErr := makeFaults(ctx, s, r, faults)
	healBucket()
	stopClients()
	if err := errors.Join(faultErr, <-clients, context.Cause(ctx)); err != nil {
		return err
	}
	fmt.Printf("%6.1fs  all faults are healed; reading every node\n", clock().Seconds())
	if err := within(ctx, startLimit, cluster.AwaitReady); err != nil {
		r.Violations = append(r.Violations, "the cluster is not ready after all faults were healed: "+err.Error())
		return err
	}
	return within(ctx, finalLimit, suite.FinalReads)
}

// clientTimeout returns how long the workloads wait for a reply.
func clientTimeout(s schedule.Schedule) time.Duration {
	return max(clientTimeoutMin, s.Long+time.Second)
}

// makeFaults injects faults until the time is over.
func makeFaults(ctx context.Context, s settings, r *record, faults nemesis.Config) (err error) {
	if s.Exec == "" { // a command may be short
		proc.Sleep(ctx, quietTime)
	}
	until := faults.Clock() + s.Time
	if len(faults.Kinds) > 0 {
		r.Faults, err = nemesis.Run(ctx, faults, until)
	}
	if err == nil { // time is left after a short scenario, or without faults
		select {
		case <-time.After(until - faults.Clock()):
		case <-faults.Schedule.Stop:
		case <-ctx.Done():
		}
	}
	if errors.Is(err, nemesis.ErrNotRecovered) {
		r.Violations = append(r.Violations, finding.At(faults.Clock(), err.Error()))
	}
	r.NeverProved = neverProved(faults.Kinds, r.Faults)
	for _, f := range r.Faults {
		said := finding.At((f.Begin+f.End)/2, f.Kind+": "+f.Trouble)
		switch {
		case f.Broken:
			r.Violations = append(r.Violations, said)
		case !f.Proven() && !f.CutShort:
			r.Troubles = append(r.Troubles, said)
		}
	}
	if s.EveryKind && len(r.NeverProved) > 0 {
		r.Troubles = append(r.Troubles, "never proved: "+strings.Join(r.NeverProved, ", "))
	}
	return err
}

func printFault(f nemesis.Fault) {
	kind := f.Kind
	if f.With != "" {
		kind += " (with " + f.With + ")"
	}
	said := f.Proof
	switch {
	case f.CutShort:
		said = "cut short; " + f.Trouble
	case f.Broken:
		said = "VIOLATION: " + f.Trouble
	case f.Trouble != "":
		said = "NOT PROVED: " + f.Trouble
	}
	fmt.Printf("%6.1fs  %4.1fs  %s %s: %s\n", f.Begin.Seconds(), (f.End - f.Begin).Seconds(), kind, strings.Join(f.Targets, " "), shorten(said))
}

// shorten limits text to one line of output. run.json has the full text.
func shorten(text string) string {
	text = strings.ReplaceAll(text, "\n", " ")
	const most = 220
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most]) + "..."
	}
	return text
}

func neverProved(kinds []nemesis.Kind, faults []nemesis.Fault) []string {
	names := []string{}
	for _, k := range kinds {
		if !slices.ContainsFunc(faults, func(f nemesis.Fault) bool { return f.Kind == k.Name && f.Proven() }) {
			names = append(names, k.Name)
		}
	}
	return names
}

// endpoints returns all nodes with their addresses for clients, running or not.
func endpoints(cluster *proc.Cluster) []workload.Node {
	var nodes []workload.Node
	for _, m := range cluster.Machines() {
		nodes = append(nodes, workload.Node{ID: m.Node(), URL: m.URL(), Redis: m.RedisAddr()})
	}
	return nodes
}

func nodeIDs(cluster *proc.Cluster) []string {
	var ids []string
	for _, m := range cluster.Machines() {
		ids = append(ids, m.Node())
	}
	return ids
}

// versionOf returns the version of the program under test.
func versionOf(folder string) string {
	info, err := buildinfo.ReadFile(proc.BinaryPath(folder))
	if err != nil {
		return "unknown: " + err.Error()
	}
	return info.Main.Version
}

func within(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return f(ctx)
}

func writeJSON(path string, what any) error {
	data, err := json.MarshalIndent(what, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(data, '\n'), 0o644)
}
