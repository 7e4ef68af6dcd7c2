package server

import (
	"fmt"
	"syscall"

	"tally/internal/overload/connlimit"
	"tally/internal/replication/peer"
)

const (
	// descriptorsReserved is the number of file descriptors that accepted connections
	// cannot use. The node needs them for files and outgoing connections, for example to
	// write a snapshot.
	descriptorsReserved = 128
	// descriptorsLent of those may be used for the connections of users and services while watches of a
	// lower class take all others.
	descriptorsLent = 48
	// descriptorsMin is the smallest open file limit with which a node starts.
	descriptorsMin = 256
	// The peer port gets up to 1/peerPart of the descriptors that are not reserved.
	peerPart = 3
)

// connectionLimits are the maximum numbers of connections that the ports accept. The ports for HTTP
// and Redis share those of clients.
type connectionLimits struct {
	clients, peers int
	spare          int // descriptors that are left for the reserves on top of clients
}

// clientBudget returns a budget for the ports of clients.
func (l connectionLimits) clientBudget() *connlimit.Budget {
	budget := connlimit.NewBudget(l.clients)
	budget.LimitReserves(l.spare)
	return budget
}

// connectionLimits divides the file descriptors of the process between the ports.
func (c *Config) connectionLimits() (connectionLimits, error) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return connectionLimits{}, fmt.Errorf("cannot read the limit of open files: %w", err)
	}
	return shareDescriptors(files.Cur, c.ConnectionsMax)
}

// shareDescriptors returns the limits for a process that may open the given number of
// files. clientsMax is Config.ConnectionsMax.
func shareDescriptors(files uint64, clientsMax int) (connectionLimits, error) {
	if files < descriptorsMin {
		return connectionLimits{}, fmt.Errorf("the limit of open files is %d, but a node needs %d; raise it with: ulimit -n 4096", files, descriptorsMin)
	}
	left := int(min(files, 1<<30)) - descriptorsReserved
	limits := connectionLimits{peers: min(left/peerPart, peer.DefaultConnectionsMax)}
	limits.clients = left - limits.peers
	if clientsMax > 0 {
		limits.clients = min(limits.clients, clientsMax)
	}
	limits.spare = left - limits.peers - limits.clients + descriptorsLent
	return limits, nil
}
