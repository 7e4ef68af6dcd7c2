package client_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/internal/testkit/pipenet"
)

// slowNodes are the nodes of dialTwo on a network in memory, for tests that need the real net/http.
type slowNodes struct {
	host     *pipenet.Host
	requests atomic.Int64
}

// startSlowNodes starts nodes that need the given time to send a list.
func startSlowNodes(t *testing.T, download time.Duration) *slowNodes {
	const parts = 10
	return startPausingNodes(t, parts, func(int64, int) time.Duration { return download / parts })
}

// startPausingNodes starts nodes that send a list in parts, and pause after each. Requests count from 1.
func startPausingNodes(t *testing.T, parts int, pause func(request int64, part int) time.Duration) *slowNodes {
	const page, partBytes = `{"revision":5,"groups":[]}`, 20 << 10
	network := pipenet.New()
	nodes := &slowNodes{host: network.Host("client")}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := nodes.requests.Add(1)
		w.Header().Set("Content-Length", strconv.Itoa(parts*partBytes+len(page)))
		for part := range parts {
			_, _ = io.WriteString(w, strings.Repeat(" ", partBytes))
			_ = http.NewResponseController(w).Flush()
			select {
			case <-time.After(pause(request, part)):
			case <-r.Context().Done():
				return
			}
		}
		_, _ = io.WriteString(w, page)
	})}
	t.Cleanup(func() { _ = server.Close() })
	for _, name := range []string{"a", "b"} {
		listener, err := network.Host(name).Listen(name + ":1")
		must(err)
		go func() { _ = server.Serve(listener) }()
	}
	return nodes
}

func (n *slowNodes) netHTTP() http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return n.host.Dial(ctx, address)
	}}
}

// rawSockets returns an adapter that sets the deadline on its socket, and cannot be cancelled.
func (n *slowNodes) rawSockets() roundTripper {
	return func(r *http.Request) (*http.Response, error) {
		conn, err := n.host.Dial(r.Context(), r.URL.Host)
		if err != nil {
			return nil, err
		}
		deadline, _ := r.Context().Deadline()
		must(conn.SetDeadline(deadline))
		must(r.Write(conn))
		response, err := http.ReadResponse(bufio.NewReader(conn), r)
		if err != nil {
			_ = conn.Close()
			return nil, err
		}
		response.Body = struct {
			io.Reader
			io.Closer
		}{response.Body, conn}
		return response, nil
	}
}

// listAtOnce makes concurrent lists, and returns how many of them have failed.
func listAtOnce(t *testing.T, c *client.Client, lists int) int64 {
	var failed atomic.Int64
	var running sync.WaitGroup
	for range lists {
		running.Go(func() {
			for _, err := range c.Groups(t.Context(), "") {
				if err != nil {
					failed.Add(1)
				}
			}
		})
	}
	running.Wait()
	return failed.Load()
}

func TestSlowDownloadNeedsOneRequestWithAnyTransport(t *testing.T) {
	for _, download := range []time.Duration{2500 * time.Millisecond, 6 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			const lists = 10
			nodes := startSlowNodes(t, download)
			for name, transport := range map[string]http.RoundTripper{
				"net/http":                      nodes.netHTTP(),
				"tracing":                       traced(nodes.netHTTP()),
				"a limiter":                     paced(time.Second/4, nodes.netHTTP()),
				"a limiter that enforces":       paced(time.Second/4, onlyDeadline(t, nodes.netHTTP())),
				"raw sockets":                   nodes.rawSockets(),
				"a limiter before raw sockets":  paced(time.Second/4, nodes.rawSockets()),
				"raw sockets with a buffer":     buffered(nodes.rawSockets()),
				"a gateway that rounds it down": behindGateway(nodes.netHTTP()),
			} {
				failed := listAtOnce(t, dialTwo(t, transport), lists)
				if requests := nodes.requests.Swap(0); failed != 0 || requests != lists {
					t.Errorf("%s, %v: %d of %d lists failed, after %d requests", name, download, failed, lists, requests)
				}
			}
		})
	}
}

// A download that the client itself has given up is not repeated on the same node.
func TestLongDownloadFailsOverFromANodeThatIsTooSlow(t *testing.T) {
	for name, pause := range map[string]func(part int) time.Duration{
		"slow": func(int) time.Duration { return 600 * time.Millisecond },
		"frozen": func(part int) time.Duration {
			return []time.Duration{80 * time.Millisecond, time.Hour}[min(part/15, 1)]
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := startPausingNodes(t, 100, func(request int64, part int) time.Duration {
				if request == 1 {
					return pause(part)
				}
				return 0
			})
			var hosts []string
			next := nodes.netHTTP()
			recording := roundTripper(func(r *http.Request) (*http.Response, error) {
				hosts = append(hosts, r.URL.Host)
				return next.RoundTrip(r)
			})
			failed := listAtOnce(t, dialTwo(t, paced(time.Millisecond, recording)), 1)
			if failed != 0 || len(hosts) != 2 || hosts[0] == hosts[1] {
				t.Errorf("%s: %d lists failed after requests to %v, want one request to each node", name, failed, hosts)
			}
		})
	}
}

// behindGateway returns a transport that tells a gateway its deadline in whole seconds. The gateway ends the
// response at that time, which is up to a second before the deadline.
func behindGateway(next http.RoundTripper) roundTripper {
	return func(r *http.Request) (*http.Response, error) {
		deadline, _ := r.Context().Deadline()
		end := time.Now().Add((time.Until(deadline) - time.Millisecond).Truncate(time.Second))
		trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { must(info.Conn.SetDeadline(end)) }}
		return next.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	}
}

// buffered returns a transport that reads the whole response before it returns.
func buffered(next http.RoundTripper) roundTripper {
	return func(r *http.Request) (*http.Response, error) {
		response, err := next.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		body, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			return nil, err
		}
		response.Body = io.NopCloser(bytes.NewReader(body))
		return response, nil
	}
}
