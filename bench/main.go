package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"tally/bench/internal/rig"
)

// bench is a run of this program.
type bench struct {
	rig.Rig

	rounds   int
	duration time.Duration // length of one measurement
	works    []string      // empty means all
	old      string        // a commit; empty means none
	without  []string      // systems to leave out
	size     int           // number of groups or contributions
	viewers  int           // of the benchmark "audience"
	counters int           // counters per group
	keep     string        // directory with filled nodes; empty means none

	entriesArchived int // of the benchmark "archive"

	program string // path of the node binary
	// redisPort makes nodes serve Redis clients.
	redisPort bool
}

func main() {
	b := new(bench)
	root := &cobra.Command{Use: "scripts/bench.sh", Short: "Measure clusters on this machine", SilenceUsage: true}
	root.Long = root.Short + ".\n\nEach command builds and starts its own nodes, and has further flags: scripts/bench.sh COMMAND --help"
	root.CompletionOptions.DisableDefaultCmd = true
	root.PersistentFlags().IntVar(&b.rounds, "rounds", 3, "`number` of turns of each system")
	root.PersistentFlags().DurationVar(&b.duration, "time", 5*time.Second, "how long a turn takes")

	peers := b.command("peers", "How many changes and reads does a cluster serve, compared with etcd and Redis?", b.peers)
	redis := b.command("redis", "How many changes do Redis clients make, compared with Redis?", b.redisClients)
	scripts := b.command("scripts", "How many calls does a rate limiter with a script serve, compared with INCR and with Redis?", b.scripts)
	failover := b.command("failover", "How long do changes stop when the leader is killed?", b.failover)
	start := b.command("start", "How long does a node with many groups take to start, compared with an older commit?", b.start)
	entries := b.command("entries", "How much memory do contributions and rankings take, compared with a sorted set of Redis?", b.entries)
	audience := b.command("audience", "How current are the numbers of many viewers, and what do they cost, compared with Nchan?", b.audience)
	history := b.command("history", "What does --history cost, and how fast do consumers read it?", b.history)
	archive := b.command("archive", "What does --backup-to cost, and how fast is an archive replayed?", b.archive)

	archive.Flags().IntVar(&b.entriesArchived, "entries", 200_000, "`number` of entries in the shorter archive; the longer has ten times as many")
	history.Flags().IntVar(&b.size, "size", 1_000_000, "`number` of events in the shorter history; the longer has ten times as many")
	audience.Flags().StringSliceVar(&b.works, "work", nil, "only these `works`: "+names(b.shows()))
	audience.Flags().IntVar(&b.viewers, "viewers", 9000, "`number` of viewers; each likes once in ten seconds")
	audience.Flags().StringVar(&b.Profiles, "profile", "", "write CPU profiles of the viewers' node into this `directory`")
	peers.Flags().StringSliceVar(&b.works, "work", nil, "only these `works`: "+names(works()))
	redis.Flags().StringSliceVar(&b.works, "work", nil, "only these `works`: "+names(redisWorks()))
	scripts.Flags().StringSliceVar(&b.works, "work", nil, "only these `works`: "+names(scriptWorks()))
	entries.Flags().StringSliceVar(&b.works, "work", nil, "only these `forms` of IDs: "+names(idForms()))
	for _, c := range []*cobra.Command{peers, redis, scripts, failover} {
		c.Flags().DurationVar(&b.SyncDelay, "sync-delay", 0, "make each sync of each system this much slower; needs Linux")
		c.Flags().DurationVar(&b.RoundTrip, "round-trip", 0, "make a round trip between the nodes of each system this much slower")
	}
	for _, c := range []*cobra.Command{peers, redis, scripts, entries} {
		c.Flags().StringSliceVar(&b.without, "without", nil, "leave out these `systems`: "+strings.Join(optionalSystems(), ", "))
	}
	for _, c := range []*cobra.Command{peers, redis, scripts, start, failover} {
		c.Flags().StringVar(&b.old, "old", "", "also measure the build of an older `commit`")
	}
	for _, c := range []*cobra.Command{peers, redis, scripts, start} {
		c.Flags().StringVar(&b.Profiles, "profile", "", "after each table, write a CPU profile of the leader in one more turn into this `directory`")
	}
	for _, c := range []*cobra.Command{start, entries} {
		c.Flags().IntVar(&b.size, "size", 1_000_000, "`number` of groups or contributions")
	}
	start.Flags().IntVar(&b.counters, "counters", 3, "`number` of counters in each group")
	start.Flags().StringVar(&b.keep, "keep", "", "`directory` that keeps the filled data, so that later runs are faster")
	root.AddCommand(peers, redis, scripts, failover, start, entries, audience, history, archive, surgeCommand(), roomCommand(), distanceCommand(),
		b.quotasCommand(),
		b.timelineCommand(),
		b.command("week", "What does an archive with a whole week cost a new leader and a restore?", b.week),
		b.command("presence", "How many bytes does presence add to the archive?", b.presence),
		b.command("watch", "How soon do changes reach 10,000 clients, and what do these clients cost?", b.watch),
		elsewhere("clients", "How many calls does the Go client make, compared with those of etcd, NATS, PostgreSQL and Redis?"),
		elsewhere("jobs", "How fast are likes, gifts, holds, leaderboards, watches and imports, compared with Redis?"),
		elsewhere("keys", "How many writes with idempotency keys and how many reads does Tally serve, compared with Redis?"),
		elsewhere("javascript", "How many writes does the JavaScript client make in Node.js, compared with ioredis?"),
		elsewhere("python", "How many writes does Python's AsyncClient make, compared with redis.asyncio?"),
		elsewhere("large", "How fast is a cluster with millions of groups, and how soon does a stopped node catch up?"),
		elsewhere("disks", "What do callers notice when disks are slow or stall, compared with etcd?"),
		b.stormCommand(),
		elsewhere("client", "How many increments can one process make with the Go client and coalescing?"),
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

// elsewhere returns a command that the module bench/clients implements.
func elsewhere(name, question string) *cobra.Command {
	command := &cobra.Command{Use: name, Short: question, DisableFlagParsing: true, RunE: func(c *cobra.Command, flags []string) error {
		program, err := rig.Build(c.Context(), "bench-clients", "bench/clients", ".")
		if err != nil {
			return err
		}
		return syscall.Exec(program, append([]string{program, name}, flags...), os.Environ())
	}}
	command.SetUsageTemplate("For its flags, run: {{.CommandPath}} --help\n")
	return command
}

// run builds the program of a node and measures it.
func (b *bench) run(ctx context.Context, measure func(context.Context) error) error {
	if b.rounds < 1 || b.duration <= 0 || b.size < 1 {
		return errors.New("--rounds, --time and --size must be more than 0")
	}
	for _, name := range b.without {
		if !slices.Contains(optionalSystems(), name) {
			return fmt.Errorf("--without %s: use some of %s", name, strings.Join(optionalSystems(), ", "))
		}
	}
	return b.Run(ctx, func(ctx context.Context) (err error) {
		if b.program, err = b.BuildNode(ctx, ""); err != nil {
			return err
		}
		return measure(ctx)
	})
}

// optionalSystems returns the values of --without.
func optionalSystems() []string { return []string{"boltdb", "etcd", "grpc", "redis"} }

func (b *bench) wants(system string) bool { return !slices.Contains(b.without, system) }

// choose returns the works with the given names, or all if there are no names.
func choose[W fmt.Stringer](all []W, wanted []string) (chosen []W, err error) {
	if len(wanted) == 0 {
		return all, nil
	}
	for _, name := range wanted {
		i := slices.IndexFunc(all, func(w W) bool { return w.String() == name })
		if i < 0 {
			return nil, fmt.Errorf("--work %s: use some of %s", name, names(all))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

func names[W fmt.Stringer](works []W) string {
	var names []string
	for _, w := range works {
		names = append(names, w.String())
	}
	return strings.Join(names, ", ")
}
