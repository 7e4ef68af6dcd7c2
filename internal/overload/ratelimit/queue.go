package ratelimit

// queue has all callers, in the order in which they are checked for being idle. A new call does not
// move its caller, because relinking would touch two other callers' memory. Instead, a caller that
// is still active when it is checked moves to the end. So idle users are removed after at most two
// windows.
type queue struct {
	first, last *caller
}

func (q *queue) push(c *caller) {
	if q.last == nil {
		q.first = c
	} else {
		q.last.next = c
	}
	q.last = c
}

// pop removes and returns the first caller. The queue must not be empty.
func (q *queue) pop() *caller {
	c := q.first
	q.first, c.next = c.next, nil
	if q.first == nil {
		q.last = nil
	}
	return c
}
