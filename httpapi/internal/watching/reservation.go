package watching

import (
	"tally/counter"
	"tally/internal/access/service"
)

// A reservation is what a large message has taken of the budget of bodies. That of a small message is
// the zero value.
type reservation struct {
	budget *service.Budget
	caller *service.Caller
	bytes  int64
}

// grow takes more bytes from the budget.
func (r *reservation) grow(bytes int64) *counter.Error {
	err := r.budget.Take(r.caller, bytes)
	if err == nil {
		r.bytes += bytes
	}
	return err
}

// split moves up to so many bytes to a new reservation.
func (r *reservation) split(bytes int64) reservation {
	part := reservation{budget: r.budget, caller: r.caller, bytes: min(bytes, r.bytes)}
	r.bytes -= part.bytes
	return part
}

// release returns the bytes to the budget.
func (r *reservation) release() {
	if r.bytes > 0 {
		r.budget.Release(r.caller, r.bytes)
		r.bytes = 0
	}
}
