//go:build linux

package proc

import (
	"encoding/binary"
	"fmt"
	"net"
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
	list      func() map[string]*Machine
	searching sync.WaitGroup

	mu sync.Mutex
	// A connection always returns the same pointer as its address. A reused port is another key.
	searches map[net.Addr]*search

	listMu sync.Mutex
	listed time.Time
	owners map[string]*Machine
}

// search is the lookup of one connection.
type search struct {
	done    chan struct{}
	machine *Machine
}

func newDialers(list func() map[string]*Machine) *dialers {
	return &dialers{list: list, searches: map[net.Addr]*search{}}
}

// wait returns the machine, or nil if the socket is closed.
func (s *search) wait() *Machine {
	<-s.done
	return s.machine
}

// find returns the search for a connection, which runs in the background.
func (d *dialers) find(from net.Addr) *search {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.searches[from]; s != nil {
		return s
	}
	s := &search{done: make(chan struct{})}
	d.searches[from] = s
	d.searching.Go(func() {
		defer close(s.done)
		s.machine = d.currentOwners()[socketAddress(from)]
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
func (d *dialers) currentOwners() map[string]*Machine {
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

// socketAddress formats an IPv4 address as /proc/net/tcp does.
func socketAddress(address net.Addr) string {
	tcp := address.(*net.TCPAddr)
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(tcp.IP.To4()), tcp.Port)
}

// sockets maps the names of TCP sockets in /proc/PID/fd to their local addresses.
type sockets map[string]string

func listSockets() sockets {
	found := sockets{}
	table, _ := os.ReadFile("/proc/net/tcp") // without it, no fault of the network can be proved
	for line := range strings.Lines(string(table)) {
		// sl local_address rem_address st queues timers retransmits uid timeout inode
		if fields := strings.Fields(line); len(fields) > 9 {
			found["socket:["+fields[9]+"]"] = fields[1]
		}
	}
	return found
}

// of returns the local addresses of the sockets of a process.
func (s sockets) of(pid int) (addresses []string) {
	links, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/fd/*") // the pattern is valid
	for _, link := range links {
		if name, err := os.Readlink(link); err == nil && s[name] != "" {
			addresses = append(addresses, s[name])
		}
	}
	return addresses
}
