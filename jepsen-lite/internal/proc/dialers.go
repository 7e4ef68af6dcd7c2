//go:build linux

package proc

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// dialers finds the machine that opened a connection, because all nodes dial from the same loopback
// address. Listing the sockets takes tens of milliseconds, and known connections never wait for it.
type dialers struct {
	list      func() map[socketEnds]*Machine
	searching sync.WaitGroup

	mu sync.Mutex
	// A connection always returns the same pointer as its address. A reused port is another key.
	searches map[net.Addr]*search

	listMu sync.Mutex
	listed time.Time
	owners map[socketEnds]*Machine
}

// search is the lookup of one connection.
type search struct {
	done    chan struct{}
	machine *Machine
}

func newDialers(list func() map[socketEnds]*Machine) *dialers {
	return &dialers{list: list, searches: map[net.Addr]*search{}}
}

// wait returns the machine, or nil if the socket is closed.
func (s *search) wait() *Machine {
	<-s.done
	return s.machine
}

// find returns the search for a connection to a machine, which runs in the background.
func (d *dialers) find(from net.Addr, to *Machine) *search {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.searches[from]; s != nil {
		return s
	}
	s := &search{done: make(chan struct{})}
	d.searches[from] = s
	d.searching.Go(func() {
		defer close(s.done)
		s.machine = d.currentOwners()[endsOf(from.String(), to.peer)]
		if s.machine == nil { // the kernel's list can miss a socket while others change
			d.forget(from)
		}
	})
	return s
}

func (d *dialers) forget(from net.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.searches, from)
}

// currentOwners returns a list that was begun after the call. Waiting callers share it. Otherwise
// nodes would time out and redial faster than they are found.
func (d *dialers) currentOwners() map[socketEnds]*Machine {
	asked := time.Now()
	d.listMu.Lock()
	defer d.listMu.Unlock()
	if !d.listed.After(asked) {
		d.listed = time.Now()
		d.owners = d.list()
	}
	return d.owners
}

func (d *dialers) close() { d.searching.Wait() }

// socketEnds identifies a connection by its two addresses, in the format of /proc/net/tcp. The local
// address is not enough, because Linux gives one port to connections that go to different addresses.
type socketEnds struct{ local, remote string }

// endsOf takes two IPv4 addresses with their ports.
func endsOf(local, remote string) socketEnds {
	format := func(text string) string {
		address := netip.MustParseAddrPort(text)
		return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(address.Addr().AsSlice()), address.Port())
	}
	return socketEnds{format(local), format(remote)}
}

// sockets maps the names of TCP sockets in /proc/PID/fd to their addresses.
type sockets map[string]socketEnds

func listSockets() sockets {
	found := sockets{}
	table, _ := os.ReadFile("/proc/net/tcp") // without it, no fault of the network can be proved
	for line := range strings.Lines(string(table)) {
		// sl local_address rem_address st queues timers retransmits uid timeout inode
		if fields := strings.Fields(line); len(fields) > 9 {
			found["socket:["+fields[9]+"]"] = socketEnds{fields[1], fields[2]}
		}
	}
	return found
}

// of returns the addresses of the sockets of a process.
func (s sockets) of(pid int) (found []socketEnds) {
	links, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/fd/*") // the pattern is valid
	for _, link := range links {
		name, _ := os.Readlink(link) // a file that was closed meanwhile has no name
		if ends, isTCP := s[name]; isTCP {
			found = append(found, ends)
		}
	}
	return found
}
