// Package demo runs a cluster of three nodes with a light load, for people who want to
// see what Tally does. Each node is a process: this program, run as "tally serve".
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Options configure the demo.
type Options struct {
	Config
	// PerSecond is the total rate of the writers.
	PerSecond float64
	// Duration is how long the demo lasts once the nodes have started. 0 means no limit.
	Duration time.Duration
	// Keys selects the interactive full-screen mode. Otherwise the demo prints lines and reads
	// commands.
	Keys bool
	// Tally is the command that starts this program, for the examples to try.
	// DefaultEndpoints are the nodes that it calls by default.
	Tally, DefaultEndpoints string
	In                      io.Reader
	Out                     io.Writer
}

// session is a running demo, shown in either full-screen or line mode.
type session struct {
	cluster *Cluster
	writers *writers
}

// Run runs the demo until the user quits, Options.Duration is over, or ctx ends. It returns an
// error if the counters differ from the acknowledged changes.
func Run(ctx context.Context, o Options) (err error) {
	out := newLines(o.Out)
	events := new(eventLog)
	o.Log = out.log
	if o.Keys {
		o.Log = events.add
	}
	out.print("Starting three nodes...")
	s, err := open(ctx, o.Config, o.PerSecond)
	if errors.Is(err, context.Canceled) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, s.close())
		out.print("The nodes have stopped and their files are removed.")
	}()

	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	if o.Duration > 0 {
		defer time.AfterFunc(o.Duration, cancel).Stop()
	}
	err = s.show(limited, func(ctx context.Context) error {
		if o.Keys {
			return newScreen(ctx, s, events, o.examples(s.cluster)).Show(ctx, o.In, o.Out)
		}
		out.print(o.introduction(s.cluster))
		return s.readCommands(ctx, o.In, out)
	})
	verdict, checkErr := s.finalCheck(context.WithoutCancel(ctx))
	out.print(verdict)
	return errors.Join(err, checkErr)
}

func open(ctx context.Context, config Config, perSecond float64) (*session, error) {
	cluster, err := Open(ctx, config)
	if err != nil {
		return nil, err
	}
	writers, err := openWriters(cluster, perSecond)
	if err != nil {
		return nil, errors.Join(err, cluster.Close())
	}
	return &session{cluster, writers}, nil
}

func (s *session) close() error { return errors.Join(s.writers.close(), s.cluster.Close()) }

// show runs a view until it returns or a node fails.
func (s *session) show(ctx context.Context, view func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- view(ctx) }()
	select {
	case err := <-ended:
		return err
	case err := <-s.cluster.failed:
		cancel()
		return errors.Join(err, <-ended)
	}
}

// introduction describes the cluster and what to try.
func (o *Options) introduction(c *Cluster) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\nThree nodes are running. You can call any of them:\n\n")
	for _, n := range c.nodes {
		fmt.Fprintf(&b, "  %s  %s\n", n.ID, n.URL())
	}
	fmt.Fprintf(&b, "\nTry in another terminal:\n\n  %s\n", strings.Join(o.examples(c), "\n  "))
	fmt.Fprintf(&b, "\nData (removed at the end): %s\n\nCommands: %s", c.dir, commandHelp)
	return b.String()
}

// examples returns commands to try in another terminal.
func (o *Options) examples(c *Cluster) []string {
	var lines, addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.HTTPAddr)
	}
	if endpoints := strings.Join(addrs, ","); endpoints != o.DefaultEndpoints {
		lines = append(lines, "export TALLY_ENDPOINTS="+endpoints)
	}
	_, redisPort, _ := net.SplitHostPort(c.nodes[0].RedisAddr)
	return append(lines,
		o.Tally+" increase room likes",
		o.Tally+" watch room",
		o.Tally+" top",
		fmt.Sprintf("curl -X POST %s/v1/groups/room/counters/likes/increase", c.nodes[0].URL()),
		"redis-cli -p "+redisPort+" HINCRBY room likes 1",
		"# in a browser: "+c.nodes[0].URL()+"/console/",
	)
}
