//go:build linux

package shipped

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

const (
	// prefix begins the names of all groups.
	prefix    = "run:"
	beatGroup = prefix + "beat"

	beatInterval = 500 * time.Millisecond
	beatTimeout  = time.Second
)

// beats raises history.BeatKey to the current time. It uses neither the clients under test nor the
// proxies.
type beats struct {
	nodes []Node
	now   func() time.Duration
	last  atomic.Int64

	transport http.Transport
	node      atomic.Int64 // index of the node that gets the beats
}

// acknowledged returns the newest beat that a node has acknowledged.
func (b *beats) acknowledged() time.Duration { return time.Duration(b.last.Load()) }

// run sends beats until ctx ends.
func (b *beats) run(ctx context.Context) {
	defer b.transport.CloseIdleConnections()
	for ; ctx.Err() == nil; proc.Sleep(ctx, beatInterval) {
		b.send(ctx)
	}
}

// send sends one beat. It stays with a node until that fails.
func (b *beats) send(ctx context.Context) {
	client := &http.Client{Transport: &b.transport, Timeout: beatTimeout}
	beat, node := b.now(), b.node.Load()
	if sendBeat(ctx, client, b.nodes[node].URL, beat) {
		raise(&b.last, beat)
	} else {
		b.node.CompareAndSwap(node, (node+1)%int64(len(b.nodes)))
	}
}

// raise sets a time, unless it is later already.
func raise(value *atomic.Int64, to time.Duration) {
	for {
		old := value.Load()
		if old >= int64(to) || value.CompareAndSwap(old, int64(to)) {
			return
		}
	}
}

func sendBeat(ctx context.Context, client *http.Client, url string, beat time.Duration) (acknowledged bool) {
	// With "keep", a request that arrives late changes nothing.
	body := fmt.Sprintf(`{"counters":{%q:%d},"keep":"highest"}`, history.BeatKey, int64(beat))
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, url+"/v1/groups/"+beatGroup+"/counters", strings.NewReader(body))
	if err != nil {
		return false
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := client.Do(r)
	if err != nil {
		return false
	}
	defer func() { _ = response.Body.Close() }()
	_, _ = io.Copy(io.Discard, response.Body) // so that the connection is used again
	return response.StatusCode == http.StatusOK
}
