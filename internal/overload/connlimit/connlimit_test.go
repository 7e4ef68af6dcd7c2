package connlimit_test

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/overload/admission"
	"tally/internal/overload/connlimit"
)

type conn struct {
	net.Conn
	closed bool
}

func (c *conn) Close() error { c.closed = true; return nil }

func add(set *connlimit.Set, ranks ...int64) (conns []*connlimit.Conn) {
	for _, rank := range ranks {
		conns = append(conns, set.Add(&conn{}, rank))
	}
	return conns
}

// evicted returns the indexes of the connections that are closed and know why.
func evicted(conns []*connlimit.Conn) (indexes []int) {
	for i, c := range conns {
		select {
		case <-c.Evicted:
			if c.Conn.(*conn).closed {
				indexes = append(indexes, i)
			}
		default:
		}
	}
	return indexes
}

func TestWhichConnectionsAreEvicted(t *testing.T) {
	for _, test := range []struct {
		name    string
		max     int
		ranks   []int64
		evicted []int
	}{
		{"no limit", 0, []int64{0, 0, 0}, nil},
		{"exactly full", 3, []int64{0, 0, 0}, nil},
		{"the oldest of rank 0", 3, []int64{1, 0, 0, 0, 0}, []int{1, 2}},
		{"the lowest ranks", 3, []int64{7, 9, 5, 8, 10}, []int{0, 2}},
		{"the new one", 2, []int64{connlimit.Busy, connlimit.Busy, 0}, []int{2}},
	} {
		set := connlimit.NewBudget(test.max).NewSet("evicted_total")
		conns := add(set, test.ranks...)
		if got := evicted(conns); !slices.Equal(got, test.evicted) {
			t.Errorf("%s: evicted %v, want %v", test.name, got, test.evicted)
		}
		if kept := slices.Collect(set.All); len(kept) != len(conns)-len(test.evicted) || len(kept) != set.Len() || evicted(kept) != nil {
			t.Errorf("%s: kept %d, of which %v are closed; Len() = %d", test.name, len(kept), evicted(kept), set.Len())
		}
	}
}

func TestPortsShareABudget(t *testing.T) {
	const busy = connlimit.Busy
	for _, test := range []struct {
		name          string
		first, second []int64
		evicted       []int
	}{
		{"one port uses all", []int64{0, 0, 0, 0}, nil, nil},
		{"the larger port gives way, whatever the ranks", []int64{7, 5, 6, 8}, []int64{0, 0}, []int{1, 2}},
		{"a flood leaves half", []int64{0, 0, 0, 0}, []int64{0, 0, 0, 0}, []int{0, 1, 4, 5}},
		{"busy connections stay", []int64{busy, busy, busy}, []int64{0, 0}, []int{3}},
		{"the smaller port gives way to a busy one", []int64{0}, []int64{busy, busy, busy, 0}, []int{0}},
		{"all are busy", []int64{busy, busy, busy, busy}, []int64{0}, []int{4}},
	} {
		budget := connlimit.NewBudget(4)
		first, second := budget.NewSet("first_total"), budget.NewSet("second_total")
		conns := append(add(first, test.first...), add(second, test.second...)...)
		if got := evicted(conns); !slices.Equal(got, test.evicted) || first.Len()+second.Len() != 4 {
			t.Errorf("%s: evicted %v, want %v; kept %d and %d", test.name, got, test.evicted, first.Len(), second.Len())
		}
	}
}

func TestTouchAndRemove(t *testing.T) {
	set := connlimit.NewBudget(2).NewSet("evicted_total")
	conns := add(set, 1, 0)
	set.Touch(conns[0].Conn, false)
	if conns[0].Idle || conns[0].Rank.Load() != 0 {
		t.Errorf("after Touch: idle %t, rank %d", conns[0].Idle, conns[0].Rank.Load())
	}
	conns = append(conns, add(set, 0)...)
	set.Touch(conns[1].Conn, true) // it has been evicted
	set.Remove(conns[1].Conn)
	set.Remove(conns[2].Conn)
	conns = append(conns, add(set, 0)...)
	if got := evicted(conns); !slices.Equal(got, []int{1}) || set.Len() != 2 {
		t.Errorf("evicted %v and kept %d, want [1] and 2", got, set.Len())
	}
}

func TestReservesFitTheirLimit(t *testing.T) {
	budget := connlimit.NewBudget(100)
	budget.LimitReserves(6)
	set := budget.NewSet("evicted_total")
	for _, test := range []struct {
		class admission.Class
		want  int
	}{{admission.Visitors, 100}, {admission.Users, 2}, {admission.Services, 2}} {
		pinned := 0
		for range 200 {
			c := add(set, 0)[0]
			if set.Pin(c, test.class) {
				c.Rank.Store(connlimit.Busy)
				pinned++
			}
		}
		if pinned != test.want || set.Len() != 106 {
			t.Errorf("class %d has pinned %d of %d connections, want %d of 106", test.class, pinned, set.Len(), test.want)
		}
	}
}

// A flood of new connections must not cost a search through the busy ones for each.
func TestSearchContinuesAfterBusyConnections(t *testing.T) {
	set := connlimit.NewBudget(3).NewSet("evicted_total")
	conns := add(set, 1, 0, 0, 0)
	conns[0].Rank.Store(0)
	if got := evicted(append(conns, add(set, 0)...)); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("evicted %v, want [1 2]", got)
	}
}

// results is a listener that returns these errors, or a connection for nil.
type results struct {
	net.Listener
	errs []error
}

func (l *results) Accept() (net.Conn, error) {
	err := l.errs[0]
	l.errs = l.errs[1:]
	return &conn{}, err
}

func TestAcceptBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := &results{errs: append(slices.Repeat([]error{syscall.EMFILE}, 10), nil, syscall.EMFILE, net.ErrClosed)}
		start, logged, served := time.Now(), 0, 0
		err := connlimit.Accept(listener, nil, func(string, ...any) { logged++ }, func(net.Conn) { served++ })
		const want = (5 + 10 + 20 + 40 + 80 + 160 + 320 + 640 + 1000 + 1000 + 5) * time.Millisecond
		if waited := time.Since(start); !errors.Is(err, net.ErrClosed) || logged != 11 || served != 1 || waited != want {
			t.Errorf("%v after %v, %d logged, %d served", err, waited, logged, served)
		}
	})
}

// A node that exits shuts down its listeners. Errors about that would hide the reason for the exit.
func TestAcceptIsSilentAfterAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := &results{errs: []error{&net.OpError{Op: "accept", Err: syscall.EINVAL}, net.ErrClosed}}
		log := func(message string, _ ...any) { t.Errorf("logged %q", message) }
		if err := connlimit.Accept(listener, nil, log, nil); !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %v, want net.ErrClosed", err)
		}
	})
}

func TestAcceptEndsWhenThePortCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		closing := make(chan struct{})
		if err := connlimit.Accept(&results{errs: []error{syscall.EMFILE}}, closing, func(string, ...any) { close(closing) }, nil); err != nil {
			t.Errorf("during the backoff: %v", err)
		}
		if err := connlimit.Accept(&results{errs: []error{net.ErrClosed}}, closing, nil, nil); err != nil {
			t.Errorf("with a closed listener: %v", err)
		}
	})
}
