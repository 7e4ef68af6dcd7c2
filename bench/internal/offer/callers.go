package offer

import "time"

// Room is the group that a crowd calls.
const Room = "live:1"

// Action is what callers do.
type Action string

const (
	Like  Action = "like"
	Read  Action = "read"
	Poll  Action = "poll"  // a long poll; only for crowds
	Redis Action = "redis" // a like at the Redis port; only for crowds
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
	SecretFile, CAFile string
}
