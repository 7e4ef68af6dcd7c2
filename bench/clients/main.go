// Command clients compares Tally with etcd and with the counters of NATS JetStream, each through its
// own Go client with default settings:
//
//	scripts/bench.sh clients --help
//
// Each system has three nodes on loopback, and syncs a change before it answers. This is a module of
// its own, so that the product depends on neither etcd nor NATS. It builds both servers from the
// versions in go.mod. After a change of the product's go.mod, run "go mod tidy" here.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// bench is a run of this program. Its working directory is the root of the repository.
type bench struct {
	rounds   int
	duration time.Duration // of one turn
	works    []string      // empty means all
	without  []string      // systems to leave out
	profiles string        // directory for CPU profiles; empty means none
	dir      string        // temporary
}

func main() {
	b := new(bench)
	list := func(to *[]string, allowed []string) func(string) error {
		return func(text string) error {
			for name := range strings.SplitSeq(text, ",") {
				if !slices.Contains(allowed, name) {
					return fmt.Errorf("use some of %s", strings.Join(allowed, ", "))
				}
				*to = append(*to, name)
			}
			return nil
		}
	}
	flags := flag.NewFlagSet("scripts/bench.sh clients", flag.ExitOnError)
	flags.IntVar(&b.rounds, "rounds", 3, "`number` of turns of each system")
	flags.DurationVar(&b.duration, "time", 2*time.Second, "how long a turn takes")
	flags.Func("work", "only these `works`: "+strings.Join(workNames(), ", "), list(&b.works, workNames()))
	flags.Func("without", "leave out these `systems`: etcd, nats", list(&b.without, []string{"etcd", "nats"}))
	flags.StringVar(&b.profiles, "profile", "", "write CPU profiles of Tally's client and nodes in one more turn into this `directory`")
	_ = flags.Parse(os.Args[1:]) // it exits after an error
	if flags.NArg() > 0 || b.rounds < 1 || b.duration <= 0 {
		fmt.Fprintln(os.Stderr, "clients takes only flags, and --rounds and --time must be more than 0")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := b.run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "clients:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context) (err error) {
	if b.dir, err = os.MkdirTemp("", "tally-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	for _, s := range setups() {
		s.works = slices.DeleteFunc(s.works, func(w work) bool { return b.works != nil && !slices.Contains(b.works, w.name) })
		if len(s.works) == 0 {
			continue
		}
		if err := b.measure(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// build compiles a program of a module into bin/. Go does nothing if it is up to date.
func build(ctx context.Context, name, module string, arguments ...string) (string, error) {
	program, err := filepath.Abs(filepath.Join("bin", name))
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "go", append([]string{"-C", module, "build", "-o", program}, arguments...)...)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("building %s: %w", name, err)
	}
	return program, nil
}
