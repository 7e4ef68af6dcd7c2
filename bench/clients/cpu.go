package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime/pprof"
	"time"
)

// cpuTime returns the CPU time that the nodes and this process have used. It is 0 without /proc.
func (s *system) cpuTime() time.Duration {
	total := cpuTimeOf(os.Getpid())
	for _, n := range s.nodes {
		total += cpuTimeOf(n.Process.PID)
	}
	return total
}

// cpuTimeOf adds the fields 14 and 15 of a process, which count hundredths of a second. Field 2 is a
// name in parentheses.
func cpuTimeOf(pid int) time.Duration {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	var user, system time.Duration
	if len(fields) > 12 {
		_, _ = fmt.Sscan(string(fields[11])+" "+string(fields[12]), &user, &system)
	}
	return (user + system) * 10 * time.Millisecond
}

// profile writes CPU profiles of this process and of Tally's nodes, for the time that during takes.
// The other end is cmd/node/profile.go.
func (b *bench) profile(name string, s *system, during func() error) error {
	profiles := map[string]*bytes.Buffer{"client": {}}
	conns := map[string]*net.UnixConn{}
	for _, n := range s.nodes {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: fmt.Sprintf("%s.%d", s.tallyPath(), n.Process.PID)})
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		conns[n.ID], profiles[n.ID] = conn, new(bytes.Buffer)
	}
	if err := pprof.StartCPUProfile(profiles["client"]); err != nil {
		return err
	}
	err := errors.Join(during(), os.MkdirAll(b.profiles, 0o755))
	pprof.StopCPUProfile()
	for id, conn := range conns {
		err = errors.Join(err, conn.CloseWrite())
		_, failure := io.Copy(profiles[id], conn)
		err = errors.Join(err, failure)
	}
	for who, profile := range profiles {
		err = errors.Join(err, os.WriteFile(filepath.Join(b.profiles, name+"-"+who+".pprof"), profile.Bytes(), 0o644))
	}
	fmt.Printf("  profiles: %s\n", filepath.Join(b.profiles, name+"-*.pprof"))
	return err
}
