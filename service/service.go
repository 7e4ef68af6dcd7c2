package service

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/identity"
	"tally/watch"
)

// Backend is the node behind the service. cluster.Node describes the methods.
type Backend interface {
	Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error)
	Read(ctx context.Context, caller counter.Caller, group string, keys []string, stale bool) (counter.Reading, error)
	ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error)
	List(ctx context.Context, prefix, after string, limit int, counters bool) (counter.GroupPage, error)
	Holds(ctx context.Context, caller counter.Caller, group, after string, limit int) (counter.HoldPage, error)
}

// Config is what a Service needs. Backend, RequestTimeout and Logger are required.
type Config struct {
	Backend Backend
	// Hub provides the events for watches. Nil means that nothing can be watched.
	Hub *watch.Hub
	// RequestTimeout is how long the backend may take for one request.
	RequestTimeout time.Duration
	// Refuse returns an error for a group that may have no counters; see RefuseGroups.
	Refuse func(group string) *counter.Error
	// UserOperationsMax limits the operations in a request from a rate-limited user, and
	// UserWatchersMax the groups that such a user watches across all connections. 0 means no limit.
	UserOperationsMax, UserWatchersMax int
	// FreeReads means that the backend has no call limit for reads.
	FreeReads bool
	Logger    hclog.Logger
}

// Service admits requests and passes them to the backend. It starts no goroutines and is safe for
// concurrent use.
type Service struct {
	Budgets
	config     Config
	keyChanges atomic.Uint64 // how often KeysChanged was called
}

// New returns a service.
func New(config Config) *Service {
	if config.Refuse == nil {
		config.Refuse = func(string) *counter.Error { return nil }
	}
	return &Service{config: config, Budgets: newBudgets(config.UserWatchersMax)}
}

// Caller is the sender of a request.
type Caller struct {
	Principal identity.Principal
	// RequestID is for logs.
	RequestID string
	// Timeout, unless 0, shortens Config.RequestTimeout.
	Timeout time.Duration

	keyChanges uint64 // Service.keyChanges, read before the caller was authenticated
}

// UnderLimit reports whether the caller's calls are counted.
func (c *Caller) UnderLimit() bool { return c.counted().UnderLimit() }

func (c *Caller) counted() counter.Caller {
	return counter.Caller{User: c.Principal.User, Limited: c.Principal.Limited}
}

// Admit sets c.Principal to the result of authenticate, if its role allows the action. Protocols
// call it before they read the rest of a request. The other methods check each group.
func (s *Service) Admit(c *Caller, action identity.Action, authenticate func() (identity.Principal, error)) *counter.Error {
	c.keyChanges = s.keyChanges.Load()
	principal, err := authenticate()
	if err != nil {
		return s.Classify(c, err)
	}
	if err := principal.Check(action); err != nil {
		return err
	}
	c.Principal = principal
	return nil
}

// Administer makes a call about the whole cluster, if the caller may perform the action.
func Administer[T any](ctx context.Context, s *Service, c *Caller, action identity.Action, call func(context.Context) (T, error)) (result T, _ *counter.Error) {
	if err := c.Principal.Check(action); err != nil {
		return result, err
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	result, err := call(ctx)
	return result, s.Classify(c, err)
}

// limitTime limits how long the backend may take for a request.
func (s *Service) limitTime(ctx context.Context, c *Caller) (context.Context, context.CancelFunc) {
	timeout := s.config.RequestTimeout
	if c.Timeout > 0 && c.UnderLimit() {
		// Otherwise a user could fill the queues with calls that end before the limit refuses them.
		timeout = min(timeout, max(c.Timeout, counter.RefusalDelay))
	} else if c.Timeout > 0 {
		timeout = min(timeout, c.Timeout)
	}
	return context.WithTimeout(ctx, timeout)
}

// Classify returns the *counter.Error in err, or nil if err is nil. Any other error is a bug in the
// server: it is logged, and the client is told only that there was one.
func (s *Service) Classify(c *Caller, err error) *counter.Error {
	if known, ok := errors.AsType[*counter.Error](err); err == nil || ok && known != nil {
		return known
	}
	s.config.Logger.Error("backend returned an unknown error", "request_id", c.RequestID, "error", err)
	return Bug(c)
}

// Bug returns the error for a request that met a bug in the server. Its outcome is unknown.
func Bug(c *Caller) *counter.Error {
	err := counter.Errorf(counter.Internal, "the server has a bug; its log has the details")
	if c.RequestID != "" {
		err.Detail += " under this request ID"
	}
	return err
}

// IsTemporary reports whether the same request may succeed later.
func IsTemporary(err *counter.Error) bool {
	status := err.Code.Info().Status
	return status == 429 || status >= 500
}

// DelayRefusal waits for counter.RefusalDelay if err refuses a call over the limit, or until ctx
// ends. It calls idle first, so that a protocol can stop protecting the connection.
func DelayRefusal(ctx context.Context, err *counter.Error, idle func()) {
	if err.Code != counter.RateLimited {
		return
	}
	idle()
	select {
	case <-time.After(counter.RefusalDelay):
	case <-ctx.Done():
	}
}
