package redisapi

import (
	"errors"
	"time"

	"tally/counter"
)

// KeysChanged ends the connections whose tokens are no longer accepted. Call it after the keys or the
// revocations behind Config.Authenticate have changed. Commands in progress are answered first.
func (s *Server) KeysChanged() {
	s.tokens.Range(func(key, token any) bool {
		_, err := s.config.Authenticate(token.(string))
		if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.Unauthenticated {
			c := key.(*connection)
			c.tokenRefused.Store(true)
			_ = c.SetReadDeadline(time.Now()) // unblocks a connection that waits for a command
		}
		return true
	})
}

// publishToken lets KeysChanged see the token with which the client has signed in.
func (c *connection) publishToken() {
	if token := c.pipeline.token; token != c.publishedToken {
		c.publishedToken = token
		c.pipeline.server.tokens.Store(c, token)
	}
}
