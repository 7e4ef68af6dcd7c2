//go:build linux

package main

import (
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/internal/command"
	"tally/jepsen-lite/internal/nemesis"
)

// productLimits is the build tag that gives a test build the product's idempotency table. With the
// small table, the late retries of a correct command would count twice.
const productLimits = "productlimits"

// requireProductLimits refuses a node that was built without that tag.
func requireProductLimits(binary string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	for _, setting := range info.Settings {
		if setting.Key == "-tags" && strings.Contains(setting.Value, productLimits) {
			return nil
		}
	}
	return fmt.Errorf("--exec needs nodes that remember idempotency keys as the product does; omit --binary, or build it with -tags jepsen,%s", productLimits)
}

// exerciseCommand is like exercise, with the user's command in place of the workloads.
func exerciseCommand(ctx context.Context, s settings, r *record, folder string, faults nemesis.Config, proxies *command.Proxies) error {
	log, err := os.Create(filepath.Join(folder, command.LogFile))
	if err != nil {
		return err
	}
	defer log.Close()
	var nodes []string
	for _, m := range faults.Cluster.Machines() {
		nodes = append(nodes, m.URL())
	}
	proxies.Serve(nodes, faults.Clock)
	if len(faults.Kinds) > 0 || s.LoseResponses > 0 {
		proxies.LoseResponses(s.Seed, s.LoseResponses)
	}

	running, kill := context.WithCancelCause(ctx)
	defer kill(nil)
	exited := make(chan command.Record, 1)
	go func() {
		defer kill(nil)
		c := command.Record{NeedsLoss: len(s.Steps) == 0 || s.LoseResponses > 0}
		if err := command.Run(running, s.Exec, proxies.URLs(), io.MultiWriter(log, os.Stdout)); err != nil {
			c.Failure = err.Error()
		}
		c.Requests, c.Ended = proxies.Requests(), faults.Clock()
		exited <- c
	}()

	// The command may compile or set up first.
	startWait := s.Time + s.ExecTimeout
	select {
	case <-proxies.Used():
	case <-running.Done():
	case <-time.After(startWait):
		kill(fmt.Errorf("it sent no request within %v (--time plus --exec-timeout), and was killed", startWait))
	}
	lossesEnd := faults.Clock() + s.Time
	var faultErr error
	if len(proxies.Requests()) > 0 {
		faultErr = disturbCommand(ctx, running, s, r, faults, proxies)
	}
	if faultErr != nil {
		kill(faultErr)
	}
	timer := time.AfterFunc(s.ExecTimeout, func() {
		kill(fmt.Errorf("it still ran %v after the faults were healed (--exec-timeout), and was killed", s.ExecTimeout))
	})
	defer timer.Stop()
	c := <-exited
	if err := errors.Join(faultErr, context.Cause(ctx)); err != nil {
		return err
	}
	if len(s.Steps) > 0 {
		r.Troubles = append(r.Troubles, missedSteps(r.Faults, c.Ended)...)
	}
	if s.LoseResponses > 0 && proxies.OutageEnd() > lossesEnd {
		r.Troubles = append(r.Troubles, "a kind of change came too late for all of --lose-responses; raise --time")
	}
	printHint(s, c)
	return writeJSON(filepath.Join(folder, command.RecordFile), c)
}

// printHint suggests the next step for a command whose changes have lost responses.
func printHint(s settings, c command.Record) {
	if !slices.ContainsFunc(c.Requests, func(r command.Request) bool { return r.Lost }) {
		return
	}
	switch {
	case c.Failure != "":
		fmt.Println("hint: a repeated change counts twice unless it has the same idempotency key; see docs/using/retries.md")
	case s.LoseResponses == 0:
		fmt.Println("hint: Tally's clients retry through short faults; to test outcome_unknown, add --lose-responses 20s")
	}
}

// causeSyncTimeout keeps the wait for a stalled change from prolonging a short fault.
const causeSyncTimeout = 500 * time.Millisecond

// disturbCommand injects faults until the time is over or running ends, and heals them.
func disturbCommand(ctx, running context.Context, s settings, r *record, faults nemesis.Config, proxies *command.Proxies) error {
	faulty, endFaults := context.WithTimeout(running, s.Time)
	defer endFaults()
	context.AfterFunc(faulty, proxies.Heal)
	faults.Schedule.Stop = faulty.Done()
	faults.Probe = func(context.Context) error { return nil } // all data belongs to the command
	faults.CauseSync = func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, causeSyncTimeout)
		defer cancel()
		return faults.Cluster.Machines()[0].DeleteCounter(ctx, command.UnusedGroup, "none")
	}
	if err := makeFaults(ctx, s, r, faults); err != nil {
		return err
	}
	fmt.Printf("%6.1fs  all faults are healed\n", faults.Clock().Seconds())
	if len(r.Troubles) > 0 { // a missing token is a likely cause
		if _, err := faults.Cluster.Machines()[0].View(ctx); err != nil {
			r.Troubles = append(r.Troubles, "faults cannot find the leader: "+err.Error())
		}
	}
	return nil
}

// missedSteps lists the steps of a scenario that began after the command had ended.
func missedSteps(steps []nemesis.Fault, ended time.Duration) (missed []string) {
	for _, step := range steps {
		if step.Begin > ended {
			missed = append(missed, "the command ended before "+step.Kind+" began; it must run for the whole scenario")
		}
	}
	return missed
}
