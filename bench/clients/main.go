// Command clients compares Tally with etcd, NATS JetStream, PostgreSQL and Redis, each through its
// own Go client. It also compares a large state with a small one, and measures slow disks:
//
//	scripts/bench.sh clients --help
//	scripts/bench.sh jobs --help
//	scripts/bench.sh keys --help
//	scripts/bench.sh large --help
//	scripts/bench.sh disks --help
//	scripts/bench.sh javascript --help
//	scripts/bench.sh python --help
//
// Each system has three nodes on loopback, and syncs a change before it answers. This is a module of
// its own, so that the product depends on none of them. It builds etcd and NATS from the versions in
// go.mod. After a change of the product's go.mod, run "go mod tidy" here.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"tally/bench/internal/rig"
)

// bench is a run of this program. Its working directory is the root of the repository.
type bench struct {
	rig.Rig

	rounds   int
	duration time.Duration // of one turn
	works    []string      // empty means all
	modes    []string      // empty means all
	without  []string      // systems to leave out
	old      string        // a commit; empty means none
	groups   int           // of the large state
	down     time.Duration // how long one of its nodes is stopped
	settle   time.Duration // from the start of a disk's fault to the measurement of latencies

	storedKeys  uint64 // before the first turn of "keys"
	interpreter string // of Python
}

func main() {
	b := new(bench)
	measure, err := b.parse(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err = b.Run(ctx, measure)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// parse reads the command and its flags, and returns its measurement.
func (b *bench) parse(arguments []string) (measure func(context.Context) error, _ error) {
	switch { // only "scripts/bench.sh surge" uses these two
	case len(arguments) == 2 && arguments[0] == "provide":
		return func(ctx context.Context) error {
			_, err := provide(ctx, arguments[1])
			return err
		}, nil
	case len(arguments) == 3 && arguments[0] == "drive":
		b.Core = arguments[2]
		return func(ctx context.Context) error { return b.drive(ctx, arguments[1]) }, nil
	}
	if len(arguments) > 0 && arguments[0] == "disks" {
		return b.disks, b.parseDisks(arguments[1:])
	}
	if len(arguments) > 0 && arguments[0] == "python" {
		return b.python, b.parsePython(arguments[1:])
	}
	command := "clients"
	if len(arguments) > 0 && slices.Contains([]string{"clients", "client", "javascript", "jobs", "keys", "large"}, arguments[0]) {
		command, arguments = arguments[0], arguments[1:]
	}
	flags := flag.NewFlagSet("scripts/bench.sh "+command, flag.ExitOnError)
	b.groups = 3_000_000
	switch command {
	case "large":
		measure, b.duration = b.large, 20*time.Second
		flags.IntVar(&b.groups, "groups", b.groups, "`number` of groups in the large state")
		flags.DurationVar(&b.down, "down", 15*time.Second, "how long a follower is down under load; 0 leaves that out")
	case "javascript":
		measure, b.duration = b.javascript, 3*time.Second
	case "jobs":
		measure, b.duration = b.jobs, 2*time.Second
		listFlag(flags, "work", "only these `jobs`", jobNames(), &b.works)
		flags.IntVar(&b.groups, "groups", 1_000_000, "`number` of groups and of contributors in the large state")
	case "keys":
		measure, b.duration = b.keys, 3*time.Second
		listFlag(flags, "work", "only these `works`", namesOf(keyedWorks()), &b.works)
		flags.Uint64Var(&b.storedKeys, "keys", tableEntries, "`number` of idempotency keys that each system stores before the first turn")
	case "client":
		measure, b.duration, b.works = b.clients, 5*time.Second, []string{coalescingWork}
	default:
		measure, b.duration = b.clients, 2*time.Second
		listFlag(flags, "work", "only these `works`", workNames(), &b.works)
		listFlag(flags, "mode", "in change-64, change-512 and hot-64, only these `modes`", []string{string(unbatched), string(batched), string(coalesced), string(spread)}, &b.modes)
		flags.Usage = func() {
			fmt.Fprintf(flags.Output(), "Works:\n%s\nModes:\n%s\nFlags:\n", describeWorks(), modesLegend)
			flags.PrintDefaults()
		}
		listFlag(flags, "without", "leave out these `systems` (go-redis is Tally through that client)", []string{"etcd", "nats", "postgresql", "redis", "go-redis"}, &b.without)
		flags.DurationVar(&b.SyncDelay, "sync-delay", 0, "make each sync of each system this much slower; needs Linux")
		flags.DurationVar(&b.RoundTrip, "round-trip", 0, "make a round trip between nodes this much slower, and measure only Tally")
		flags.DurationVar(&b.ClientRoundTrip, "client-round-trip", 0, "make a round trip of the client this much slower, and measure only Tally")
	}
	flags.IntVar(&b.rounds, "rounds", 3, "`number` of turns of each system")
	flags.DurationVar(&b.duration, "time", b.duration, "how long a turn takes")
	if command != "jobs" {
		flags.StringVar(&b.old, "old", "", "also measure the nodes and the client of an older `commit`, from 0.22.0 on")
	}
	flags.StringVar(&b.Profiles, "profile", "", "write CPU profiles of Tally's client and nodes into this `directory`")
	_ = flags.Parse(arguments) // it exits after an error
	if flags.NArg() > 0 || b.rounds < 1 || b.duration <= 0 || b.groups < 1 || b.down < 0 {
		return nil, fmt.Errorf("%s takes only flags, and its numbers and times must be more than 0", command)
	}
	return measure, nil
}

func (b *bench) parseDisks(arguments []string) error {
	flags := flag.NewFlagSet("scripts/bench.sh disks", flag.ExitOnError)
	listFlag(flags, "work", "only these `faults`", diskFaultNames(), &b.works)
	flags.DurationVar(&b.settle, "settle", 15*time.Second, "how long a system may adapt to a fault")
	flags.DurationVar(&b.duration, "time", 5*time.Second, "how long latencies are measured after that")
	_ = flags.Parse(arguments) // it exits after an error
	if flags.NArg() > 0 || b.settle <= 0 || b.duration <= 0 {
		return errors.New("disks takes only flags, and its times must be more than 0")
	}
	return nil
}

// listFlag defines a flag that takes some of the allowed names.
func listFlag(flags *flag.FlagSet, name, usage string, allowed []string, to *[]string) {
	flags.Func(name, usage+": "+strings.Join(allowed, ", "), func(text string) error {
		for name := range strings.SplitSeq(text, ",") {
			if !slices.Contains(allowed, name) {
				return fmt.Errorf("use some of %s", strings.Join(allowed, ", "))
			}
			*to = append(*to, name)
		}
		return nil
	})
}
