//go:build linux

// Command jepsen-lite tests whether a Tally cluster keeps its promises during faults. It starts
// real nodes, sends requests to each of them, injects and heals faults, and reads everything from
// every node. Then it checks the recorded history.
//
//	go run ./jepsen-lite --time 5m --seed 7
//	go run ./jepsen-lite --scenario partition-leader:5s,kill-follower
//	go run ./jepsen-lite --exec 'python3 my_test.py'
//
// Exit codes: 0 means that the run is valid, 1 that it is invalid. 2 means that the verdict is
// unknown, because the run failed, was interrupted, or did too little. go run turns both 1 and 2
// into 1, so build the program to distinguish them.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/shipped"
)

// The exit codes.
const (
	exitValid   = 0
	exitInvalid = 1
	exitUnknown = 2
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == proc.FreezeCommand {
		if err := proc.HoldFrozen(os.Args[2], os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "jepsen-lite:", err)
			os.Exit(exitUnknown)
		}
		return
	}
	code, err := start()
	if err != nil {
		fmt.Fprintln(os.Stderr, "jepsen-lite:", err)
	}
	os.Exit(code)
}

// envFolder tells the program inside the namespaces where the run's folder is.
const envFolder = "JEPSEN_LITE_FOLDER"

// start does the setup that needs the host's namespaces, such as building the node binary. Then it
// starts the run, in namespaces of its own if the system allows it.
func start() (code int, err error) {
	s, err := parseSettings(os.Args[1:])
	if errors.Is(err, errHelp) {
		return exitValid, nil
	}
	if err != nil {
		return exitUnknown, err
	}
	if s.List {
		listKinds()
		return exitValid, nil
	}
	if s.Check != "" {
		return recheck(s.Check)
	}
	if s.EDN != "" {
		if err := exportEDN(s.EDN); err != nil {
			return exitUnknown, err
		}
		return exitValid, nil
	}
	if proc.Isolated() {
		return run(s, os.Getenv(envFolder), "")
	}
	folder, err := prepare(s)
	if err != nil {
		return exitUnknown, err
	}
	if s.Exec != "" { // the command may need the machine's network, for example for its database
		s.Token = os.Getenv("TALLY_TOKEN")
		return run(s, folder, "")
	}
	code, err = proc.Isolate(envFolder + "=" + folder)
	if errors.Is(err, proc.ErrNoIsolation) {
		return run(s, folder, err.Error())
	}
	return code, err
}

// prepare removes the leftovers of earlier runs, creates the run's folder, and copies the program
// under test into it.
func prepare(s settings) (folder string, err error) {
	found, err := proc.RemoveLeftovers(s.Out)
	for _, what := range found {
		fmt.Println("removed leftovers of an earlier run:", what)
	}
	if err != nil {
		return "", fmt.Errorf("remove the leftovers of an earlier run: %w", err)
	}
	name := fmt.Sprintf("%s%s-seed-%d", proc.RunPrefix, time.Now().Format("20060102-150405"), s.Seed)
	if folder, err = filepath.Abs(filepath.Join(s.Out, name)); err != nil {
		return "", err
	}
	if err := os.MkdirAll(s.Out, 0o755); err != nil {
		return "", err
	}
	if err := os.Mkdir(folder, 0o755); err != nil { // must not be the folder of another run
		return "", err
	}
	if len(s.Shipped) > 0 {
		if err := shipped.CopySource(folder, s.Patched); err != nil {
			return "", err
		}
	}
	return folder, putBinary(s, folder)
}

// stopOnSignal returns a context that ends with the first signal. Later signals are ignored,
// because healing has time limits and must finish.
func stopOnSignal() (context.Context, func()) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		for s := range signals {
			cancel(fmt.Errorf("signal: %v", s))
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(signals)
		cancel(nil)
	}
}
