package redisapi_test

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/redisapi"
)

// slowPipeline is a client that writes a pipeline of increases in pieces of a window, 50 ms apart, as
// over a long distance. It reads its replies meanwhile.
type slowPipeline struct {
	*client
	commands int
}

func sendSlowly(t *testing.T, backend *memory) (_ slowPipeline, stop func()) {
	const commands, window = 5000, 14_000
	listener := make(pipes)
	_, stop = start(t, backend, func(c *redisapi.Config) { _ = c.Listener.Close(); c.Listener = listener })
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	listener <- far
	go func() {
		for rest := strings.Repeat(encode("INCR a"), commands); rest != ""; <-time.After(50 * time.Millisecond) {
			n, err := io.WriteString(near, rest[:min(window, len(rest))])
			if rest = rest[n:]; err != nil {
				t.Errorf("%d bytes before the end: %v", len(rest), err)
				return
			}
		}
	}()
	return slowPipeline{&client{t, near, bufio.NewReader(near)}, commands}, stop
}

// check reads all replies. The counter must equal the number of successes, which come first.
func (p slowPipeline) check(backend *memory) {
	succeeded, refused := int64(0), 0
	for range p.commands {
		switch reply := p.reply(); {
		case strings.HasPrefix(reply, "-TRYAGAIN "):
			refused++
		case reply == "closed" || refused > 0:
			p.t.Fatalf("%s after %d successes and %d refusals", reply, succeeded, refused)
		default:
			succeeded++
		}
	}
	if got := backend.Read("a", nil).Counters[0].Value; got != succeeded || refused == 0 || p.reply() != "closed" {
		p.t.Errorf("%d counted, %d succeeded, %d were refused", got, succeeded, refused)
	}
}

func TestRestOfARefusedPipelineIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend, proposals := newMemory(), 0
		backend.refuse = func(*counter.Mutation) *counter.Error {
			if proposals++; proposals == 2 {
				return counter.Errorf(counter.Overloaded, "busy")
			}
			return nil
		}
		pipeline, _ := sendSlowly(t, backend)
		pipeline.check(backend)
	})
}

func TestPipelineIsAnsweredAtAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newMemory()
		pipeline, stop := sendSlowly(t, backend)
		time.AfterFunc(75*time.Millisecond, stop)
		pipeline.check(backend)
	})
}
