// Package readyz asks nodes whether they are ready for clients.
package readyz

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// askTimeout bounds a probe, because a paused node accepts connections but never answers.
	askTimeout = 2 * time.Second
	// interval is the time between probes.
	interval = 50 * time.Millisecond
)

// Readiness endpoints. Each replies with status 200 if the node is ready.
const (
	Reads  = "/readyz"
	Writes = "/readyz/writes" // implies Reads
)

// Ask probes a node at path, which is Reads or Writes. It returns the node's checks, one per line,
// and an error if one of them fails. A follower that is only slow counts as ready, because it serves
// all requests. The endpoint is host:port or a URL.
func Ask(ctx context.Context, client *http.Client, endpoint, path string) (checks string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(endpoint, "/")+path+"?verbose", nil)
	if err != nil {
		return "", err
	}
	request.Close = true // the node may restart before the next probe
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	checks = strings.TrimSpace(string(text))
	if err == nil && response.StatusCode != http.StatusOK && !isOnlySlow(checks) {
		err = fmt.Errorf("%s is not ready:\n%s", endpoint, checks)
	}
	return checks, err
}

func isOnlySlow(checks string) bool {
	return strings.Count(checks, "[-]") == 1 && strings.Contains(checks, "[-]disk_speed ")
}

// Wait asks until the node is ready, but no longer than timeout. It asks at least once
// and returns the last error.
func Wait(ctx context.Context, client *http.Client, endpoint, path string, timeout time.Duration) error {
	return WaitForMember(ctx, client, endpoint, path, "", timeout)
}

// WaitForMember is like Wait, but accepts only the member with this ID, or any node if id is "".
// Several members can have the same URL, such as that of a load balancer.
func WaitForMember(ctx context.Context, client *http.Client, endpoint, path, id string, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for {
		checks, err := Ask(ctx, client, endpoint, path)
		if err == nil && id != "" && !strings.Contains(checks, "[+]member "+id+"\n") {
			err = fmt.Errorf("the node at %s is not %s; pass the address of %[2]s in --endpoints, and leave out --node", endpoint, id)
		}
		if err == nil || time.Now().Add(interval).After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		}
	}
}
