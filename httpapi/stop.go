package httpapi

import (
	"net/http"
	"time"
)

// drainingAgeMax is how long a draining server keeps a connection. Without that time, a client that
// calls the node directly would need a handshake for each call.
const drainingAgeMax = time.Second

// plannedStop is a stop that was announced.
type plannedStop struct {
	announced time.Time
	after     time.Duration // 0 if it is unknown
}

// AnnounceStop makes responses close their connections, except for new ones, because a TCP load
// balancer can only send new connections elsewhere. after is the time until Shutdown, or 0 if that
// is unknown.
func (s *Server) AnnounceStop(after time.Duration) {
	s.stop.Store(&plannedStop{announced: time.Now(), after: after})
}

// ageMax shrinks just before the stop, so that the last connections of a load balancer move in time.
func (p *plannedStop) ageMax() time.Duration {
	if p.after == 0 {
		return drainingAgeMax
	}
	return min(drainingAgeMax, p.after-time.Since(p.announced))
}

// closingOldConnections returns a handler that follows AnnounceStop and health. The age of a connection
// begins with its first request, because a handshake can take seconds on a busy machine.
func (s *Server) closingOldConnections(next http.Handler, health interface{ IsSick() bool }) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn := connectionOf(r)
		if conn.firstRequest.IsZero() {
			conn.firstRequest = time.Now()
		}
		stop := s.stop.Load()
		if stop == nil && health != nil && health.IsSick() {
			stop = &plannedStop{} // drain without an end
		}
		isOld := stop != nil && time.Since(conn.firstRequest) >= stop.ageMax()
		// The handshake of a socket has a Connection header of its own.
		if isOld && r.URL.Path != "/v1/socket" {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}
