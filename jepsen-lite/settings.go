//go:build linux

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/schedule"
	"tally/jepsen-lite/internal/shipped"
	"tally/jepsen-lite/internal/workload"
)

// settings has the values of all flags.
type settings struct {
	Time      time.Duration
	FullRate  time.Duration
	Seed      uint64
	Out       string
	Nodes     int
	RoundTrip time.Duration
	Nemeses   []string
	Workloads []string
	Shipped   []string
	Via       []string
	Patched   string
	Rate      float64
	Clients   int
	Interval  time.Duration
	Together  float64
	EveryKind bool
	Binary    string
	NodeFlags []string
	TLS       bool
	Peers     bool
	History   bool
	Audience  bool
	Archive   bool
	Directory bool // of the archive
	DiskMiB   int64
	List      bool
	Check     string
	EDN       string

	Steps         []schedule.Step // of --scenario
	Exec          string
	ExecTimeout   time.Duration
	LoseResponses time.Duration
	Token         string // from TALLY_TOKEN
}

// scenarioTime is the default of --time with --scenario. The workloads need it to send every kind of request.
const scenarioTime = 20 * time.Second

var errHelp = flag.ErrHelp

func parseSettings(args []string) (s settings, err error) {
	f := flag.NewFlagSet("jepsen-lite", flag.ContinueOnError)
	f.DurationVar(&s.Time, "time", time.Minute, "duration of the faults")
	f.DurationVar(&s.FullRate, "full-rate", 0, "duration at the end of --time without a rate limit")
	f.Uint64Var(&s.Seed, "seed", 1, "decides the order and targets of the faults, and what clients send")
	f.StringVar(&s.Out, "out", "jepsen-runs", "`folder` for the run's own folder")
	f.IntVar(&s.Nodes, "nodes", 3, "number of nodes, 1 to 9")
	f.DurationVar(&s.RoundTrip, "round-trip", 0, "steady round trip between the nodes, beneath the faults, such as 70ms")
	nemeses := f.String("nemesis", "all", "comma-separated kinds of faults, all, or none")
	scenario := f.String("scenario", "", "`faults` in this order, each once, such as partition-leader:5s,kill-follower; clients continue until --time, then 20s by default")
	f.StringVar(&s.Exec, "exec", "", "run this shell `command` instead of the workloads; it finds the nodes in TALLY_ENDPOINTS")
	f.DurationVar(&s.ExecTimeout, "exec-timeout", time.Minute, "how long the command may continue after the faults are healed")
	f.DurationVar(&s.LoseResponses, "lose-responses", 0, "after the command's first change of each kind, lose the responses to all changes for this long")
	workloads := f.String("workload", "all", "comma-separated workloads, or all")
	libraries := f.String("shipped", "none", "run applications with these clients instead of the workloads: go, js, or all")
	routes := f.String("via", shipped.Direct, "comma-separated routes of the --shipped clients: direct, nginx, haproxy, or all")
	f.StringVar(&s.Patched, "patched", "", "`folder` with files that replace those of the JavaScript client and the proxies")
	f.Float64Var(&s.Rate, "rate", 200, "requests per second of all clients together; 0 means no limit")
	f.IntVar(&s.Clients, "clients", 1, "number of clients per workload and node")
	f.DurationVar(&s.Interval, "interval", 500*time.Millisecond, "pause after a fault is healed")
	f.Float64Var(&s.Together, "together", 0.3, "share of the turns with two faults at once, 0 to 1")
	f.BoolVar(&s.EveryKind, "every-kind", false, "the run is valid only if every possible kind of fault had a proven effect; it continues after --time until each had a turn")
	f.StringVar(&s.Binary, "binary", "", "`file` with a test build of cmd/node (tag jepsen); empty means to build it")
	nodeFlags := f.String("node-flags", "", "additional flags for every node, separated by spaces, such as \"--log-store boltdb\"")
	f.BoolVar(&s.TLS, "tls", false, "the nodes authenticate each other with certificates")
	f.BoolVar(&s.Peers, "peers", false, "the nodes run with --peers, and change the members themselves")
	f.BoolVar(&s.History, "history", true, "the nodes run with --history, and the workload watch has consumers")
	f.BoolVar(&s.Audience, "audience", false, "most group watchers are users, and the nodes keep the default number of events in memory")
	f.BoolVar(&s.Archive, "archive", true, "the nodes keep an archive in a bucket that fails and stalls; not with --shipped or --exec")
	f.BoolVar(&s.Directory, "archive-directory", false, "the archive is a shared directory instead")
	f.Int64Var(&s.DiskMiB, "disk-mib", 128, "size of each node's disk, in MiB")
	f.BoolVar(&s.List, "list", false, "list the kinds of faults and the workloads, and exit")
	f.StringVar(&s.Check, "check", "", "check the run in this `folder` again, and exit")
	f.StringVar(&s.EDN, "edn", "", "write the history of the run in this `folder` as history.edn in Jepsen's format, and exit")
	if err := f.Parse(args); err != nil {
		return s, err
	}
	s.NodeFlags = strings.Fields(*nodeFlags)
	if f.NArg() > 0 {
		return s, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	given := map[string]bool{}
	f.Visit(func(one *flag.Flag) { given[one.Name] = true })
	if err := checkCombination(given); err != nil {
		return s, err
	}
	if given["exec"] && strings.TrimSpace(s.Exec) == "" || s.ExecTimeout <= 0 {
		return s, errors.New("--exec needs a command, and --exec-timeout must be greater than 0")
	}
	if given["scenario"] && !given["time"] {
		s.Time = scenarioTime
	}
	if s.Nodes < 1 || s.Nodes > 9 {
		return s, errors.New("--nodes must be from 1 to 9")
	}
	if s.RoundTrip < 0 {
		return s, errors.New("--round-trip must not be negative")
	}
	if s.FullRate > s.Time || s.Time <= 0 {
		return s, errors.New("--time must be greater than 0, and --full-rate at most --time")
	}
	if s.LoseResponses < 0 || s.LoseResponses >= s.Time {
		return s, fmt.Errorf("--lose-responses must be at least 0, and less than --time (%v)", s.Time)
	}
	if s.Workloads, err = choose(*workloads, workload.Names()); err != nil {
		return s, fmt.Errorf("--workload: %w", err)
	}
	if s.Shipped, err = choose(*libraries, []string{shipped.Go, shipped.JavaScript}); err != nil {
		return s, fmt.Errorf("--shipped: %w", err)
	}
	if s.Via, err = choose(*routes, []string{shipped.Direct, shipped.Nginx, shipped.HAProxy}); err != nil {
		return s, fmt.Errorf("--via: %w", err)
	}
	if proxied := !slices.Equal(s.Via, []string{shipped.Direct}); proxied && (len(s.Shipped) == 0 || s.Nodes != 3) {
		return s, errors.New("--via needs --shipped, and the three nodes that the settings of the proxies have")
	}
	if s.Audience && (len(s.Shipped) > 0 || !slices.Contains(s.Workloads, "watch")) {
		return s, errors.New("--audience needs the workload watch, and a run without --shipped")
	}
	if given["scenario"] {
		err = s.chooseScenario(*scenario)
	} else {
		err = s.chooseFaults(*nemeses)
	}
	return s, err
}

// checkCombination refuses flags that would be ignored.
func checkCombination(given map[string]bool) error {
	for name, excluded := range map[string][]string{
		"scenario": {"nemesis", "together"},
		"exec":     {"workload", "shipped", "audience", "rate", "full-rate", "clients", "archive-directory"},
	} {
		for _, other := range excluded {
			if given[name] && given[other] {
				return fmt.Errorf("--%s cannot be combined with --%s; omit one of them", name, other)
			}
		}
	}
	for _, name := range []string{"exec-timeout", "lose-responses"} {
		if given[name] && !given["exec"] {
			return fmt.Errorf("--%s needs --exec", name)
		}
	}
	return nil
}

// choose parses a comma-separated list. Every word must be known.
func choose(text string, known []string) ([]string, error) {
	switch text {
	case "all":
		return known, nil
	case "none":
		return nil, nil
	}
	chosen := strings.Split(text, ",")
	for _, name := range chosen {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no %q; there are %s", name, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}

// floors returns the minimum activity for a valid run. The values are far below those of a typical
// run.
func floors(s settings) checker.Floors {
	f := checker.Floors{Workloads: s.Workloads, PerKind: 1, Served: 0.2, Operations: int(20 * s.Time.Seconds())}
	if s.Rate > 0 {
		f.Operations = int(min(s.Rate/4, 20) * s.Time.Seconds())
	}
	if len(s.Nemeses) > 0 {
		f.Faults = max(1, int(s.Time.Seconds())/20)
	}
	if len(s.Steps) > 0 { // a scenario may keep the cluster down for most of the run
		f.Faults, f.Served, f.UnknownMax = len(s.Steps), 0, 0.5
	}
	if slices.Contains(s.Workloads, "watch") {
		f.Events = int(s.Time.Seconds())
		f.Forms = history.Forms()
		if s.History && !s.Audience { // with an audience, consumers find their events in memory
			f.HistoryEvents = 1
		}
	}
	return f
}

// nodeFlags returns flags with small limits, so that rare events happen all the time: snapshots,
// compactions, full disks.
func (s settings) nodeFlags() []string {
	flags := []string{
		"--snapshot-threshold", "300", "--snapshot-interval", "500ms", "--trailing-logs", "100",
		"--disk-reserve-bytes", fmt.Sprint(8 << 20), "--log-level", "info", "--log-format", "text",
	}
	if !s.Audience && s.Exec == "" { // a small ring would drop a backlog before a node could skip it
		flags = append(flags, "--watch-events-max", "100")
	}
	if s.History {
		flags = append(flags, "--history", "72h") // longer than any clock is wrong
	} else {
		flags = append(flags, "--history", "0")
	}
	if slices.Contains(s.Shipped, shipped.JavaScript) {
		flags = append(flags, "--socket-requests")
	}
	return append(flags, s.NodeFlags...)
}

// putBinary copies the program under test into the folder of the run: the given one, or the test
// build of this source.
func putBinary(s settings, folder string) error {
	target := proc.BinaryPath(folder)
	if s.Binary != "" && s.Exec != "" {
		if err := requireProductLimits(s.Binary); err != nil {
			return err
		}
	}
	if s.Binary != "" {
		return copyProgram(s.Binary, target)
	}
	tags := "jepsen"
	if s.Exec != "" {
		tags += "," + productLimits
	}
	fmt.Println("building the node with -tags", tags)
	build := exec.Command("go", "build", "-buildvcs=auto", "-tags", tags, "-o", target, "./cmd/node")
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build the node (run jepsen-lite in the source directory): %w", err)
	}
	return nil
}

func copyProgram(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}
