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
	"tally/jepsen-lite/proc"
)

const (
	// prefix begins the names of all groups.
	prefix    = "run:"
	beatGroup = prefix + "beat"

	beatInterval = 250 * time.Millisecond
	beatTimeout  = time.Second
)

// beats raises history.BeatKey to the current time. It uses neither the clients under test nor the
// proxies.
type beats struct {
	nodes []Node
	now   func() time.Duration
	last  atomic.Int64
}

// acknowledged returns the newest beat that a node has acknowledged.
func (b *beats) acknowledged() time.Duration { return time.Duration(b.last.Load()) }

// run sends beats until ctx ends. It stays with a node until that fails.
func (b *beats) run(ctx context.Context) {
	client := &http.Client{Transport: new(http.Transport), Timeout: beatTimeout}
	defer client.CloseIdleConnections()
	for node := 0; ctx.Err() == nil; proc.Sleep(ctx, beatInterval) {
		if beat := b.now(); sendBeat(ctx, client, b.nodes[node].URL, beat) {
			b.last.Store(int64(beat))
		} else {
			node = (node + 1) % len(b.nodes)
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
