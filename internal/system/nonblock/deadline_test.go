package nonblock

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// writeUnderDeadlines writes to a slow reader while the deadline changes, and returns the results.
func writeUnderDeadlines(seed uint64, wrap func(net.Conn) net.Conn) (results []string) {
	near, far := net.Pipe()
	conn, began := wrap(near), time.Now()
	var others sync.WaitGroup
	defer others.Wait()
	defer func() { _ = conn.Close() }()
	// Reads, changes and deadlines have different offsets, so that their order is certain.
	others.Go(func() {
		time.Sleep(100 * time.Millisecond)
		for err := error(nil); err == nil; _, err = far.Read(make([]byte, 1)) {
			time.Sleep(time.Second)
		}
	})
	others.Go(func() {
		time.Sleep(200 * time.Millisecond)
		random := rand.New(rand.NewPCG(seed, 1))
		for range 40 {
			time.Sleep(time.Duration(1+random.IntN(3)) * time.Second)
			deadline := time.Now().Add(time.Duration(random.IntN(8)-1)*time.Second + 100*time.Millisecond)
			if random.IntN(4) == 0 {
				deadline = time.Time{}
			}
			_ = []func(time.Time) error{conn.SetDeadline, conn.SetWriteDeadline}[random.IntN(2)](deadline)
		}
	})
	for i := range 20 {
		n, err := conn.Write(make([]byte, 1+i%5))
		results = append(results, fmt.Sprint(time.Since(began), n, err))
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2 * time.Second)))
	}
	return results
}

func TestWritesEndAsWithAnOrdinaryDeadline(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			results := func(wrap func(net.Conn) net.Conn) []string {
				time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour)))
				return writeUnderDeadlines(seed, wrap)
			}
			want := results(func(c net.Conn) net.Conn { return c })
			got := results(func(c net.Conn) net.Conn { return &Conn{Conn: c} })
			if !slices.Equal(got, want) {
				t.Errorf("seed %d:\ngot  %q\nwant %q", seed, got, want)
			}
		})
	}
}

// fullSocket has room again at some time, but too little to wake a blocked write.
type fullSocket struct {
	net.Conn
	roomAt, deadline time.Time
}

func (s *fullSocket) SetWriteDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *fullSocket) Write(data []byte) (int, error) {
	if time.Now().Before(s.roomAt) {
		time.Sleep(time.Until(s.deadline))
		return 0, os.ErrDeadlineExceeded
	}
	return len(data), nil
}

func TestSlowReaderBehindALargeBufferKeepsItsConnection(t *testing.T) {
	for roomAfter, succeeds := range map[time.Duration]bool{time.Second: true, 9 * time.Second: true, 11 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			conn := &Conn{Conn: &fullSocket{roomAt: time.Now().Add(roomAfter)}}
			must(t, conn.SetWriteDeadline(time.Now().Add(10*time.Second)))
			if _, err := conn.Write([]byte("piece")); (err == nil) != succeeds {
				t.Errorf("room after %v: got %v", roomAfter, err)
			}
		})
	}
}

func TestTakeRemovesADeadlineThatIsNoLongerWanted(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = inner.Close() }()
	client, err := net.Dial("tcp", inner.Addr().String())
	must(t, err)
	defer func() { _ = client.Close() }()
	conn, err := Listener(inner).Accept()
	must(t, err)
	defer func() { _ = conn.Close() }()

	must(t, conn.SetWriteDeadline(time.Unix(1, 0)))
	must(t, conn.SetWriteDeadline(time.Time{}))
	must(t, Under(conn).Take())
	_, err = conn.Write([]byte("event"))
	must(t, err)

	must(t, conn.SetWriteDeadline(time.Unix(1, 0)))
	must(t, conn.SetWriteDeadline(time.Time{}))
	_, err = Under(conn).TCP.Write([]byte("rest"))
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
