// Package serve runs one node as a process. It reads flags, the environment and a configuration
// file into a server.Config. It writes the log, exports metrics of the process, and ends with an
// exit code that supervisors understand.
//
// It implements both "tally serve" and cmd/node. The node itself is package server.
package serve

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"tally/cmd/internal/process"
	"tally/server"
)

// Program is what the command needs from its process. Tests replace it.
type Program struct {
	Environ        []string
	Stdout, Stderr io.Writer
	// Exit ends the process at once, without waiting for anything.
	Exit func(code int)
	// Configure changes the configuration of a test build; nil changes nothing.
	Configure func(config *server.Config, environ []string) error
}

// getenv returns the value of an environment variable, or "".
func (p *Program) getenv(name string) string {
	for _, entry := range p.Environ {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// serve runs a node until ctx ends or the node cannot continue.
func (p *Program) serve(ctx context.Context, s settings) error {
	// When the reader of the log exits, the node must continue.
	signal.Ignore(syscall.SIGPIPE)
	s.logsToJournal = p.writesToJournal()
	logs := newLogWriter(p.Stderr)
	logger := newLogger(s, p.Stderr, logs)
	defer logs.Flush(finalFlushTimeout)

	registry := newRegistry(logs)
	raftMetrics, err := sendRaftMetricsTo(registry)
	if err != nil {
		return fmt.Errorf("set up metrics: %w", err)
	}
	config := s.Node
	files := s.reloadedFiles()
	config.Logger = logger
	config.Metrics = registry
	config.Version = process.Version()
	config.BucketKeys = BucketKeys(p.Environ)
	if p.Configure != nil {
		if err := p.Configure(&config, p.Environ); err != nil {
			return err
		}
	}
	var stopping sync.Once // later callers block here until the process has ended
	config.Fatal = func(err error) { stopping.Do(func() { p.failStop(err, logs) }) }
	if err := validate(config, logger); err != nil {
		return UsageError{err}
	}

	// Catch SIGHUP before the node starts, because by default it ends the process.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)

	awaitNames(ctx, net.DefaultResolver.LookupHost, logger, config.HTTPAddr, config.RedisAddr, config.PeerAddr)
	s.fitIntoLimits(&config, logger)
	process.RelaxTimers()
	pacer := startPacer()
	defer pacer.stop()
	n, err := server.Open(config)
	if err != nil {
		return err
	}
	go s.reloadAt(ctx, hangup, n, logger) // a stop does not wait for a reload, whose files may hang
	go raftMetrics.followMembers(ctx, n.Cluster().OtherMembers)
	if p.awaitReady(ctx, n, logger) == nil {
		pacer.follow(n.Machine().Bytes)
		p.announceReady(ctx, files, hangup, logger)
		debug.FreeOSMemory() // reading the log at the start leaves much garbage
		// The journal would store the tips as errors.
		if s.standsAlone() && !p.writesToJournal() {
			p.printQuickStart(n.HTTPURL(), config)
		}
	}
	<-ctx.Done()
	p.announceStop(logger)
	logger.Info("stopping", "node", n.ID(), "reason", context.Cause(ctx))
	n.AnnounceStop()
	time.Sleep(config.DrainTime) // another signal ends the process
	return closeNode(n, config.ShutdownTimeout)
}
