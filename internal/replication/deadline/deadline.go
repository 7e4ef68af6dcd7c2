// Package deadline says how long a node waits for another node.
//
// The durations in this file suffice for a round trip of 100 ms. A new connection takes three round
// trips before its first request: TCP, TLS and the hellos. For nodes that are farther apart,
// operators set a heartbeat timeout of ten round trips, and all durations grow with it.
package deadline

import "time"

// growFrom is the heartbeat timeout above which the durations grow: ten round trips of 100 ms.
const growFrom = time.Second

// Set has the deadlines of one node. The zero value has the shortest ones.
type Set struct{ heartbeatTimeout time.Duration }

// For returns the deadlines of a node with this heartbeat timeout.
func For(heartbeatTimeout time.Duration) Set { return Set{heartbeatTimeout} }

// Scale adapts a duration that suffices for a round trip of 100 ms. It never shortens it.
func (s Set) Scale(d time.Duration) time.Duration {
	if s.heartbeatTimeout <= growFrom {
		return d
	}
	const longest = 1 << 62 // a huge setting must not overflow
	factor := float64(s.heartbeatTimeout) / float64(growFrom)
	return max(d, time.Duration(min(factor*float64(d), longest)))
}

// Accept is the least time that one of a name's addresses gets to accept a TCP connection.
func (s Set) Accept() time.Duration { return s.Scale(250 * time.Millisecond) }

// Dial bounds the opening of a connection for calls, and a probe of an address. It is short, because
// a dial that began during a partition keeps calls waiting after the partition heals.
func (s Set) Dial() time.Duration { return s.Scale(time.Second) }

// Handshake bounds the TLS handshake and the hellos of any connection, on both sides.
func (s Set) Handshake() time.Duration { return s.Scale(5 * time.Second) }

// Silence is how long a node may send nothing while it owes a snapshot or the answer to a ping.
func (s Set) Silence() time.Duration { return s.Scale(3 * time.Second) }

// Write bounds one write of calls or replies. Without it, TCP would keep trying for minutes.
func (s Set) Write() time.Duration { return s.Scale(5 * time.Second) }

// Receive is how long a request that has begun may take to arrive, or, with entries, to make progress.
// Otherwise requests that never end would hold connections and memory.
func (s Set) Receive() time.Duration { return s.Scale(15 * time.Second) }

// RequestMin is the shortest result of Request.
const RequestMin = 2 * time.Second

// Request bounds the opening of a connection for Raft, and then the wait for a reply or for progress.
func (s Set) Request() time.Duration { return s.Scale(RequestMin) }

// Stale is how soon a request fails on a connection that the other node no longer knows. The reset
// takes a round trip.
func (s Set) Stale() time.Duration { return s.Scale(200 * time.Millisecond) }

// Exchange bounds a small request, such as for a node's status, including a new connection.
func (s Set) Exchange() time.Duration { return s.Scale(800 * time.Millisecond) }

// LastSeen is how long a node counts as reachable after its last message. It allows for one missed exchange
// of status. Nodes exchange it once a second, and a round lasts until its deadline if a member is down.
func (s Set) LastSeen() time.Duration { return 2*max(time.Second, s.Exchange()) + s.Exchange() }

// Status is how long a client's request for the status waits for the members. It stops growing,
// because clients and probes have their own timeouts, and need an answer while a member is down.
func (s Set) Status() time.Duration { return min(s.Scale(500*time.Millisecond), 750*time.Millisecond) }

// Successor is how long a leader looks for a voter that has caught up, and how long the members may
// take to hear from that voter after a transfer. It stops growing, because a leader that stops waits
// for both within its shutdown timeout.
func (s Set) Successor() time.Duration {
	return min(s.Scale(500*time.Millisecond), 1500*time.Millisecond)
}

// Pause is how long a leader that hands over waits for the changes in flight. It is also the most that
// slow disks add to each other step of the handover.
func (s Set) Pause() time.Duration { return s.Scale(2 * time.Second) }

// Disk is how long a node lets its callers wait for its disk, if other nodes can serve them.
func (s Set) Disk() time.Duration { return s.Scale(2 * time.Second) }

// History bounds one request for a part of another node's history.
func (s Set) History() time.Duration { return s.Scale(2 * time.Second) }
