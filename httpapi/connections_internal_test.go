package httpapi

import (
	"net"
	"net/http"
	"testing"

	"tally/internal/await"
)

// Other goroutines, such as Raft's, must run between the requests of callers without a token.
func TestStrangersTakeTurns(t *testing.T) {
	c := newConnections(0)
	rounds := await.Rounds(200, func(int) {
		conn := new(net.TCPConn)
		c.opened(t.Context(), conn)
		c.stateChanged(conn, http.StateActive)
		c.stateChanged(conn, http.StateIdle)
	})
	if rounds < 50 {
		t.Errorf("others ran %d times during 200 requests", rounds)
	}
}
