package main

import (
	"context"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"tally/cmd/tally/internal/demo"
)

type demoFlags struct {
	port     int
	rate     float64
	duration time.Duration
	noKeys   bool
}

func (p *program) demoCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run three nodes on this machine and break them",
		Long: `Run three nodes on this machine, with a light load, and see what they survive. Their files are in a
temporary directory that is removed at the end.

On a terminal, you press keys to kill, pause and start nodes. Otherwise, or with --no-keys, the demo reads
commands from standard input. The commands kill, pause, resume, start and lead take n1, n2, n3 or "leader".
The other commands are "check", "wait 2s" and "quit". Each node is a process: "kill" sends it SIGKILL, and
"pause" sends it SIGSTOP.

The load comes from four writers. Each increases its own counter in the group "demo" by one and repeats
each change until it is acknowledged, so the answers must be 1, 2, 3 and so on. At the end, the counters on
all nodes are compared with the acknowledged changes.

Web pages from localhost may call the nodes.`,
		Example: `  tally demo
  tally demo --http-port 0 --rate 200
  printf 'wait 1s\nkill leader\nwait 2s\nstart\nquit\n' | tally demo --no-keys
  tally demo --no-keys --time 10s < /dev/null`,
		Args: arguments(0, 0, "[flags]"),
	}
	var flags demoFlags
	c.Flags().IntVar(&flags.port, "http-port", 8101, "`port` of the first node on 127.0.0.1; the others use the next two (0: free ports)")
	c.Flags().Float64Var(&flags.rate, "rate", 40, "total `number` of changes per second")
	c.Flags().DurationVar(&flags.duration, "time", 0, "end after this time (default: run until you quit)")
	c.Flags().BoolVar(&flags.noKeys, "no-keys", false, "print lines and read commands, even on a terminal")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if !(flags.rate >= 1 && flags.rate <= 10_000) || flags.port < 0 || flags.port > 65533 {
			return usagef("--rate must be 1 to 10000, and --http-port 0 to 65533")
		}
		if flags.duration < 0 {
			return usagef("--time must not be negative")
		}
		// Survive a closed output pipe, so that the temporary files are still removed.
		signal.Ignore(syscall.SIGPIPE)
		ctx := c.Context()
		if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
			var stop context.CancelFunc
			ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP) // the terminal was closed
			defer stop()
		}
		return demo.Run(ctx, demo.Options{
			HTTPPort:  flags.port,
			PerSecond: flags.rate,
			Duration:  flags.duration,
			Keys:      !flags.noKeys && isTerminal(p.Stdin) && isTerminal(p.Stdout),
			Tally:     calledAs(), DefaultEndpoints: defaultEndpoints,
			In: p.Stdin, Out: p.Stdout,
		})
	}
	return c
}
