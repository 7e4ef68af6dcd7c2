package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// usage is what a system has used so far. It is 0 without /proc.
type usage struct {
	client, nodes time.Duration // CPU time; a node's includes its child processes
	residentBytes int           // of the largest process of a node
}

// Fields of /proc/PID/stat. Times are in hundredths of a second.
const (
	statParent   = 4
	statUser     = 14
	statSystem   = 15
	statResident = 24 // in pages
)

func (s *system) usage(clientPID int) (u usage) {
	isNode := map[int]bool{}
	for _, n := range s.nodes {
		isNode[n.Process.PID] = true
	}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, _ := strconv.Atoi(entry.Name())
		stat := readStat(pid)
		used := time.Duration(stat[statUser]+stat[statSystem]) * 10 * time.Millisecond
		if pid == clientPID {
			u.client = used
		} else if isNode[pid] || isNode[stat[statParent]] {
			u.nodes += used
			u.residentBytes = max(u.residentBytes, stat[statResident]*os.Getpagesize())
		}
	}
	return u
}

// readStat returns the numbers of a process by field, all 0 if there is no such process.
func readStat(pid int) (stat [statResident + 1]int) {
	const afterName = 3 // the name is in parentheses, and can have spaces
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	for i, field := range bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]) {
		if afterName+i < len(stat) {
			stat[afterName+i], _ = strconv.Atoi(string(field))
		}
	}
	return stat
}

// profile writes CPU profiles of Tally's client and nodes in one more turn. The other end is
// cmd/node/profile.go.
func (b *bench) profile(ctx context.Context, w work, s *system) error {
	path := func(who string) string { return filepath.Join(b.profiles, w.name+"-"+who+".pprof") }
	if err := os.MkdirAll(b.profiles, 0o755); err != nil {
		return err
	}
	conns := map[string]*net.UnixConn{}
	for _, n := range s.nodes {
		conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: fmt.Sprintf("%s.%d", s.tallyPath(), n.Process.PID)})
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		conns[n.ID] = conn
	}
	w.profile = path("client")
	_, err := b.turn(ctx, w, s)
	if err := errors.Join(err, s.resume(ctx)); err != nil {
		return err
	}
	for id, conn := range conns {
		err = errors.Join(err, conn.CloseWrite())
		profile, failure := io.ReadAll(conn)
		err = errors.Join(err, failure, os.WriteFile(path(id), profile, 0o644))
	}
	fmt.Printf("  profiles: %s\n", path("*"))
	return errors.Join(err, s.rest())
}
