package command

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/jepsen-lite/history"
)

// Proxies has an HTTP proxy for each node. Unlike the TCP proxies between the nodes, they can tell
// that a response acknowledges a change.
type Proxies struct {
	listeners []net.Listener
	servers   []*http.Server
	serving   sync.WaitGroup
	clock     history.Clock
	used      chan struct{}

	mu       sync.Mutex
	losses   *losses // nil if no responses are lost
	requests []Request
}

// Listen opens the ports of count proxies, so that the nodes can advertise them.
func Listen(count int) (*Proxies, error) {
	p := &Proxies{used: make(chan struct{})}
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			p.Close()
			return nil, err
		}
		p.listeners = append(p.listeners, listener)
	}
	return p, nil
}

// URLs returns the addresses of the proxies.
func (p *Proxies) URLs() (urls []string) {
	for _, listener := range p.listeners {
		urls = append(urls, "http://"+listener.Addr().String())
	}
	return urls
}

// Serve begins to forward requests to the URLs of the nodes, one for each proxy.
func (p *Proxies) Serve(nodes []string, clock history.Clock) {
	p.clock = clock
	for i, listener := range p.listeners {
		server := &http.Server{Handler: p.handler(strings.TrimPrefix(nodes[i], "http://")), ReadHeaderTimeout: time.Minute}
		p.servers = append(p.servers, server)
		p.serving.Go(func() { _ = server.Serve(listener) }) // it fails when it is closed
	}
}

// Close closes the ports and their connections.
func (p *Proxies) Close() {
	for _, server := range p.servers {
		_ = server.Close() // nothing is left to send
	}
	for _, listener := range p.listeners {
		listener.Close()
	}
	p.serving.Wait()
}

// Used returns a channel that is closed by the first request.
func (p *Proxies) Used() <-chan struct{} { return p.used }

// LoseResponses loses some responses to successful changes until Heal is called. The first of each
// kind is always lost, and so are all others during the outage that follows it.
func (p *Proxies) LoseResponses(seed uint64, outage time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.losses = newLosses(seed, outage)
}

// Heal ends the loss of responses.
func (p *Proxies) Heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.losses != nil {
		p.losses.healed = true
	}
}

// OutageEnd returns when the last outage ends, or would have ended without Heal. It needs LoseResponses.
func (p *Proxies) OutageEnd() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.losses.outageEnd
}

// Requests returns all requests. Those in progress end now.
func (p *Proxies) Requests() []Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests := slices.Clone(p.requests)
	for i := range requests {
		if requests[i].Ended == 0 {
			requests[i].Ended = p.clock()
		}
	}
	return requests
}

// forwarded describes a request in progress. Its context key is forwardedKey.
type forwarded struct {
	number int // position in Proxies.requests
	kinds  []string
}

type forwardedKey struct{}

func (p *Proxies) handler(node string) http.Handler {
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", node
			r.Out.URL.RawQuery = r.In.URL.RawQuery
		},
		// On a reused connection, net/http could repeat a request that the command sent once.
		Transport:      &http.Transport{DisableKeepAlives: true, DisableCompression: true},
		ModifyResponse: p.modifyResponse,
		// The command must see a broken connection, not a status that no node has sent.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context()) // begin replaces the body
		request := p.begin(r)
		defer p.end(request)
		forward.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), forwardedKey{}, request)))
	})
}

func (p *Proxies) begin(r *http.Request) forwarded {
	kinds := kindsOf(r)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.requests) == 0 {
		close(p.used)
	}
	p.requests = append(p.requests, Request{Began: p.clock(), Change: isChange(r)})
	return forwarded{number: len(p.requests) - 1, kinds: kinds}
}

var errLost = errors.New("the response is lost on purpose")

// modifyResponse returns errLost if the command must not get the response.
func (p *Proxies) modifyResponse(response *http.Response) error {
	request := response.Request.Context().Value(forwardedKey{}).(forwarded)
	if lost := p.respond(request, response.StatusCode); lost {
		return errLost
	}
	if node, upgraded := response.Body.(io.ReadWriteCloser); upgraded {
		response.Body = p.relaySocket(node)
	}
	return nil
}

// respond records the status of a response, and decides whether it is lost.
func (p *Proxies) respond(request forwarded, status int) (lost bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.requests[request.number]
	r.Status = status
	if p.losses != nil && r.Change && status/100 == 2 {
		r.Lost = p.losses.choose(request.kinds, p.clock())
	}
	return r.Lost
}

func (p *Proxies) end(request forwarded) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests[request.number].Ended = p.clock()
}
