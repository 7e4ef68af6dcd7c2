package service

import (
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
)

// A Session has the credentials of a connection whose watches outlive a request. Each long poll and
// each stream has one of its own. The subscriptions of a socket share one, which the client renews.
// Its methods are safe for concurrent use.
type Session struct {
	service *Service
	current atomic.Pointer[grant]
	mu      sync.Mutex // is held to replace current
}

// A grant is what credentials were found to allow. It never changes.
type grant struct {
	caller       Caller
	authenticate func() (identity.Principal, error)
	refused      bool
}

// NewSession returns the session of a caller that Admit has accepted with authenticate.
func (s *Service) NewSession(c *Caller, authenticate func() (identity.Principal, error)) *Session {
	session := &Session{service: s}
	session.current.Store(&grant{caller: *c, authenticate: authenticate})
	return session
}

// Renew replaces the credentials by others that Admit has accepted. Open watches continue as far as
// those allow. Renew does nothing and returns false if they are not those of the same caller.
func (s *Session) Renew(c *Caller, authenticate func() (identity.Principal, error)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !sameCaller(s.current.Load().caller.Principal, c.Principal) {
		return false
	}
	s.current.Store(&grant{caller: *c, authenticate: authenticate})
	return true
}

// sameCaller reports whether two principals have the same name, rules and budgets.
func sameCaller(a, b identity.Principal) bool {
	return a.User == b.User && a.Role == b.Role && a.Limited == b.Limited && a.IsVisitor() == b.IsVisitor() && a.UnderRules() == b.UnderRules()
}

// MustAuthenticate reports whether KeysChanged was called since the credentials were checked.
func (s *Session) MustAuthenticate() bool {
	g := s.current.Load()
	return !g.refused && g.caller.keyChanges != s.service.keyChanges.Load()
}

// Authenticate checks the credentials again if MustAuthenticate holds. No other code does that. It can
// wait for an identity provider. Refusal reports the result.
func (s *Session) Authenticate() {
	if !s.MustAuthenticate() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.MustAuthenticate() {
		return
	}
	next := *s.current.Load()
	next.caller.keyChanges = s.service.keyChanges.Load()
	if principal, err := next.authenticate(); err != nil {
		next.refused = true
	} else {
		next.caller.Principal = principal
	}
	s.current.Store(&next)
}

// Refusal returns why the credentials are no longer accepted, or nil. It never waits.
func (s *Session) Refusal() *counter.Error { return s.current.Load().refusal() }

func (g *grant) refusal() *counter.Error {
	if hasExpired(&g.caller.Principal) {
		return counter.Errorf(counter.Unauthenticated, "the token expired at %s; get a new one, and resume the watch", g.caller.Principal.Expires.UTC().Format(time.RFC3339))
	}
	if g.refused {
		return counter.Errorf(counter.Unauthenticated, "the token was revoked, or its key or the last rule for anyone was removed; get a new token, and resume the watch")
	}
	return nil
}

func hasExpired(p *identity.Principal) bool {
	return !p.Expires.IsZero() && !time.Now().Before(p.Expires)
}

// Caller returns the caller with the newest credentials.
func (s *Session) Caller() Caller { return s.current.Load().caller }

// Admit returns the caller of a new subscription, for Service.Watch or Service.Live. Such a
// subscription needs no Authenticate in its request, and is paced instead of counted as a read.
func (s *Session) Admit() (*Caller, *counter.Error) {
	s.Authenticate()
	g := s.current.Load()
	if err := g.refusal(); err != nil {
		return nil, err
	}
	c := g.caller
	c.session, c.grant = s, g
	if c.Principal.IsVisitor() {
		return &c, s.service.requests.take(&c)
	}
	return &c, nil
}
