package service

import (
	"sync"
	"time"

	"tally/counter"
)

const (
	// Large requests count towards the node's budget until they are answered. If the user is
	// rate-limited, they also count towards userRequestsBytesMax.
	requestsBytesMax     = 64 << 20
	userRequestsBytesMax = 8 << 20
	// UserRepliesBytesMax limits the large replies that are written to a user under the call limit
	// at the same time. Each stays in memory until the client has read it.
	UserRepliesBytesMax = 32 << 20
)

// Budgets keep one caller from taking the resources that other callers of a node need.
type Budgets struct {
	Bodies       *Budget // bytes of large bodies
	Transactions *Budget // bytes of large transactions
	Replies      *Budget // bytes of large replies with events or holds
	watchers     *Budget // watched groups
}

func newBudgets(userWatchersMax int) Budgets {
	bodies := counter.Errorf(counter.Overloaded, "too many large bodies are being read or processed, of all callers or of yours; send it again later, or in smaller parts")
	bodies.RetryAfter = time.Second
	return Budgets{
		Bodies: newBudget(requestsBytesMax, userRequestsBytesMax, bodies),
		Transactions: newBudget(requestsBytesMax, userRequestsBytesMax,
			counter.Errorf(counter.Overloaded, "too many large transactions are open, of all callers or of yours; send this one again later, or in smaller parts")),
		Replies: newBudget(0, UserRepliesBytesMax,
			counter.Errorf(counter.Overloaded, "you have too many large replies that are not read yet; read them first")),
		watchers: newBudget(0, int64(userWatchersMax),
			counter.Errorf(counter.TooManyWatchers, "a user may watch %d groups on one node (--user-watchers-max); end other watches, or try another node", userWatchersMax)),
	}
}

// Budget divides a limited resource, such as memory, among callers. A rate-limited user gets at
// most userMax, so that one user cannot exhaust the resource.
type Budget struct {
	max, userMax int64 // 0: no limit
	refusal      counter.Error

	mu    sync.Mutex
	taken int64
	users map[string]int64 // amount reserved by each rate-limited user
}

func newBudget(max, userMax int64, refusal *counter.Error) *Budget {
	return &Budget{max: max, userMax: userMax, refusal: *refusal, users: make(map[string]int64)}
}

// Take reserves n units for the caller, or returns an error if that would exceed a limit.
func (b *Budget) Take(c *Caller, n int64) *counter.Error {
	b.mu.Lock()
	defer b.mu.Unlock()
	user := c.Principal.User
	if b.max > 0 && b.taken+n > b.max || c.UnderLimit() && b.userMax > 0 && b.users[user]+n > b.userMax {
		return new(b.refusal)
	}
	if b.taken += n; c.UnderLimit() {
		b.users[user] += n
	}
	return nil
}

// Release frees n units that Take has reserved for the same caller.
func (b *Budget) Release(c *Caller, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.taken -= n; !c.UnderLimit() {
		return
	}
	user := c.Principal.User
	if b.users[user] -= n; b.users[user] == 0 {
		delete(b.users, user)
	}
}

// Total returns the amount reserved by all callers.
func (b *Budget) Total() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.taken
}
