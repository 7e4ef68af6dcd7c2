package ratelimit_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"unsafe"

	"tally/internal/overload/ratelimit"
)

// userName writes the name of user i, as long as a UUID, into buffer. The name is valid until the
// next call.
func userName(buffer *[36]byte, i int) string {
	copy(buffer[:], "0f64c1a2-70aa-4000-8000-")
	for at := range 12 {
		buffer[35-at] = "0123456789abcdef"[i>>(4*at)&15]
	}
	return unsafe.String(&buffer[0], len(buffer))
}

func heapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// fill makes calls for each user within one window and returns the last time.
func fill(l *ratelimit.Limiter, users, calls int) int64 {
	var name [36]byte
	for call := range calls {
		for i := range users {
			l.Admit(userName(&name, i), start+int64(call))
		}
	}
	return start + int64(calls) - 1
}

// benchmarkCalls measures calls of random users. A million users are active within the window.
func benchmarkCalls(b *testing.B, call func(l *ratelimit.Limiter, user string, nowMs int64)) {
	const users = 1_000_000
	l := newLimiter(b, ratelimit.Config{})
	now := fill(l, users, 1)
	random := rand.New(rand.NewPCG(1, 2))
	var name [36]byte
	calls := 0
	runtime.GC()
	for b.Loop() {
		call(l, userName(&name, random.IntN(users)), now+int64(calls)*windowMs/users)
		calls++
	}
	b.ReportMetric(float64(l.Users()), "users")
}

func BenchmarkAdmit(b *testing.B) {
	benchmarkCalls(b, func(l *ratelimit.Limiter, user string, nowMs int64) { l.Admit(user, nowMs) })
}

// BenchmarkNote measures the cost on a follower.
func BenchmarkNote(b *testing.B) {
	benchmarkCalls(b, func(l *ratelimit.Limiter, user string, nowMs int64) { l.Note(user, nowMs) })
}

// BenchmarkAdmitAndNote measures the cost on the leader, where a call is admitted and later
// confirmed.
func BenchmarkAdmitAndNote(b *testing.B) {
	benchmarkCalls(b, func(l *ratelimit.Limiter, user string, nowMs int64) {
		if v := l.Admit(user, nowMs); v.OK {
			l.Note(user, v.AtMs)
		}
	})
}

// BenchmarkMemory reports the heap memory of a million users with one call each, and at the
// limit.
func BenchmarkMemory(b *testing.B) {
	for _, calls := range []int{1, callsMax} {
		b.Run(fmt.Sprintf("calls=%d", calls), func(b *testing.B) {
			for b.Loop() {
				before := heapBytes()
				l := newLimiter(b, ratelimit.Config{})
				fill(l, 1_000_000, calls)
				b.ReportMetric(float64(heapBytes()-before)/1e6, "MB")
				runtime.KeepAlive(l)
			}
		})
	}
}

// A user at the limit must cost less than 300 bytes, so that a million fit into 300 MB. Maps grow
// in steps, so the test measures just after one.
func TestMemoryOfAUser(t *testing.T) {
	for _, users := range []int{100_000, 120_000} {
		before := heapBytes()
		l := newLimiter(t, ratelimit.Config{})
		fill(l, users, callsMax)
		if each := (heapBytes() - before) / uint64(users); each >= 300 {
			t.Errorf("each of %d users costs %d bytes", users, each)
		}
		runtime.KeepAlive(l)
	}
}
