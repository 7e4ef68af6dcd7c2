package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Run runs a shell command until it exits or ctx ends, and then kills what is left of it. It returns
// nil after exit code 0, and the cause of ctx if the command was still running.
func Run(ctx context.Context, line string, endpoints []string, output io.Writer) error {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", line)
	cmd.Env = append(cmd.Environ(), "TALLY_ENDPOINTS="+strings.Join(endpoints, ","))
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = time.Second // children may keep the output open
	cmd.Cancel = func() error {
		killSession(cmd.Process.Pid)
		return nil
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err := cmd.Wait()
	killSession(cmd.Process.Pid)
	switch {
	case cmd.ProcessState != nil && cmd.ProcessState.Success():
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// killSession kills the processes of a session and their descendants. Killing the process group is
// not enough, because test runners and timeout(1) give their children new groups or sessions.
func killSession(leader int) {
	all := processes()
	var found []int
	for grew := true; grew; {
		grew = false
		for _, p := range all {
			if !slices.Contains(found, p.pid) && (p.session == leader || slices.Contains(found, p.parent)) {
				found = append(found, p.pid)
				grew = true
			}
		}
	}
	for _, pid := range append(found, -leader) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
	}
}

type process struct{ pid, parent, session int }

func processes() (all []process) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			continue // it has exited
		}
		// The line is "pid (name) state parent group session ...", and the name may contain anything.
		pid, rest, _ := strings.Cut(string(data), " ")
		rest = rest[strings.LastIndexByte(rest, ')')+1:]
		var p process
		var state, group string
		if _, err := fmt.Sscan(pid+rest, &p.pid, &state, &p.parent, &group, &p.session); err == nil {
			all = append(all, p)
		}
	}
	return all
}
