package offer

import (
	"fmt"
	"net"
	"time"
)

// Room is the group that a crowd calls.
const Room = "live:1"

// Action is what callers do.
type Action string

const (
	Like  Action = "like"
	Read  Action = "read"
	Poll  Action = "poll"  // a long poll; only for crowds
	Redis Action = "redis" // a like at the Redis port; only for crowds

	// Contribute is a like that counts for its user; only for browsers.
	Contribute Action = "contribute"
)

// Callers describes the callers of Tally in a driver. As JSON, it is the driver's argument.
type Callers struct {
	Addrs  []string
	Action Action

	// A service has clients.
	Clients int
	Traced  bool // they have a transport of the program

	// A crowd has viewers.
	Viewers            int
	Patience           time.Duration // after which a viewer closes its connection
	Polite             bool          // a viewer obeys Retry-After
	Connected          bool          // all viewers connect before the driver is ready
	Browsers           bool          // viewers tap like pages whose idle connection was closed
	SecretFile, CAFile string
}

// SourceOf returns a loopback address for each viewer, from 127.1.0.0 on. Nodes tell callers apart
// by their addresses, and real viewers do not share one with services and probes.
func SourceOf(number int) *net.TCPAddr {
	return &net.TCPAddr{IP: net.IPv4(127, byte(1+number>>16), byte(number>>8), byte(number))}
}

// UserOf returns the user ID of a viewer.
func UserOf(number int) string { return fmt.Sprint("viewer", number) }
