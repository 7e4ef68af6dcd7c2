package watching

import (
	"time"

	"tally/internal/events/live"
)

// A socket with a presence is pinged, because a proxy or the kernel of a suspended app keeps the
// connection open for a viewer who is gone.
const (
	// After pingAfter without a frame from the client, a ping is added to the next message. It then
	// costs neither a timer nor a write, and a quiet socket sends its second progress message in time.
	pingAfter = 2 * (progressInterval - progressJitter)
	// pingAfterMax is the silence after which a message is sent for the sake of the ping.
	pingAfterMax = 2 * progressInterval
	// pongTimeout is how long the client has to answer each of pingsMax pings. The node counts pings
	// instead of seconds, because it can stall itself.
	pongTimeout = 8 * time.Second
	pingsMax    = 2
	// silenceMax is the longest silence after which a viewer has left.
	silenceMax = pingAfterMax + pingsMax*pongTimeout
	// A ping can wait long behind the updates in a proxy's buffers. So a ping also follows every
	// pingAfterBytes, at most once in pingIntervalMin, and a slow client answers as it works through them.
	pingAfterBytes  = 16 << 10
	pingIntervalMin = time.Second
)

// pings decides when to ping a client, and when its silence means that it has left.
type pings struct {
	heard      time.Time // the client's last frame
	unanswered int
	due        time.Time // of the next ping at the latest, or of the end after pingsMax
	last       time.Time // of the last ping
	bytes      int       // sent since then
}

// hear notes a frame from the client. Any frame answers a ping.
func (p *pings) hear(now time.Time) { p.heard, p.unanswered, p.due = now, 0, now.Add(pingAfterMax) }

// take reports whether a message of this size that is sent now must carry a ping. Only pings that are
// sent for a silence count as unanswered.
func (p *pings) take(now time.Time, size int) bool {
	p.bytes += size
	early := p.unanswered == 0 && now.Sub(p.heard) >= pingAfter
	if p.unanswered < pingsMax && (early || !now.Before(p.due)) {
		p.unanswered, p.due = p.unanswered+1, now.Add(pongTimeout)
	} else if p.bytes < pingAfterBytes || now.Sub(p.last) < pingIntervalMin {
		return false
	}
	p.last, p.bytes = now, 0
	return true
}

// exhausted reports whether the client has let the time for its last pong pass.
func (p *pings) exhausted(now time.Time) bool { return p.unanswered == pingsMax && !now.Before(p.due) }

// stay returns the stay of a viewer whose socket has broken. TCP, a write timeout or a proxy can notice
// a silence before the pings do, so the viewer leaves when the pings would have ended the socket. That
// also gives a client that is still there the time to reconnect.
func (p *pings) stay(now time.Time) live.Stay {
	return live.Left + live.Stay(max(0, silenceMax-now.Sub(p.heard)))
}
