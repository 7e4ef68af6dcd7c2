package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"tally/internal/launch"
)

// bench is a run of this program.
type bench struct {
	rounds   int
	duration time.Duration // length of one measurement
	works    []string      // empty means all
	old      string        // a commit; empty means none
	groups   []int         // group counts for the "filled" benchmark
	counters int           // counters per group
	keep     string        // directory with filled nodes; empty means none

	dir     string // temporary
	program string // path of the node binary
	nodes   []*launch.Node
}

func main() {
	b := &bench{}
	root := &cobra.Command{Use: "scripts/bench.sh", Short: "Measure clusters on this machine", SilenceUsage: true}
	root.CompletionOptions.DisableDefaultCmd = true
	root.PersistentFlags().IntVar(&b.rounds, "rounds", 3, "`number` of turns of each system")
	root.PersistentFlags().DurationVar(&b.duration, "time", 5*time.Second, "how long a turn takes")

	peers := b.command("peers", "How many changes and reads does a cluster serve, compared with etcd and Redis?", b.peers)
	peers.Flags().StringSliceVar(&b.works, "work", nil, "only these `works`: "+workNames())
	peers.Flags().StringVar(&b.old, "old", "", "also measure the build of an older `commit`")
	filled := b.command("filled", "How long does a node with many groups take to start, and how much memory?", b.filled)
	filled.Flags().IntSliceVar(&b.groups, "groups", []int{100_000, 1_000_000, 5_000_000}, "`numbers` of groups, one after the other")
	filled.Flags().IntVar(&b.counters, "counters", 3, "`number` of counters in each group")
	filled.Flags().StringVar(&b.keep, "keep", "", "`directory` that keeps the filled data, so that later runs are faster")
	root.AddCommand(peers, filled,
		b.command("failover", "How long do changes stop when the leader is killed?", b.failover),
		b.command("watch", "How soon do changes reach 10,000 clients, and what do these clients cost?", b.watch),
		b.command("abuse", "How much do one user and 10,000 broken connections slow down the others?", b.abuse),
		b.command("redis", "How many changes do Redis clients make, compared with Redis?", b.redisClients),
		b.command("client", "How many increments can one process make with the Go client?", b.client),
	)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := root.ExecuteContext(ctx)
	stop()
	if err != nil {
		os.Exit(1)
	}
}

func (b *bench) command(name, question string, measure func(context.Context) error) *cobra.Command {
	return &cobra.Command{Use: name, Short: question, Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		return b.run(c.Context(), measure)
	}}
}

// run builds the program of a node and measures it.
func (b *bench) run(ctx context.Context, measure func(context.Context) error) (err error) {
	if b.rounds < 1 || b.duration <= 0 {
		return errors.New("--rounds and --time must be more than 0")
	}
	if b.dir, err = os.MkdirTemp("", "tally-bench-"); err != nil {
		return err
	}
	defer func() {
		for _, n := range b.nodes {
			err = errors.Join(err, n.Kill())
		}
		err = errors.Join(err, os.RemoveAll(b.dir))
	}()
	if b.program, err = b.build(ctx, "."); err != nil {
		return err
	}
	return measure(ctx)
}

// build compiles the program of a node from a source tree.
func (b *bench) build(ctx context.Context, tree string) (program string, err error) {
	program = filepath.Join(b.dir, "node-"+filepath.Base(tree))
	return program, execute(ctx, tree, "go", "build", "-o", program, "./cmd/node")
}

// buildOld compiles the program of a node from the older commit.
func (b *bench) buildOld(ctx context.Context) (program string, err error) {
	tree, archive := filepath.Join(b.dir, "old"), filepath.Join(b.dir, "old.tar")
	if err := execute(ctx, ".", "git", "archive", "--output", archive, b.old); err != nil {
		return "", err
	}
	if err := os.Mkdir(tree, 0o700); err != nil {
		return "", err
	}
	if err := execute(ctx, tree, "tar", "-xf", archive); err != nil {
		return "", err
	}
	return b.build(ctx, tree)
}

func execute(ctx context.Context, dir, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
