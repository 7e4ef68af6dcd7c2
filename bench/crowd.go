package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/internal/load"
)

// A crowd are viewers of the counter "likes", which begins at 0 and only increases by 1.
type crowd struct {
	ages            *load.Latencies
	messages, bytes atomic.Int64 // after the first message of each stream
	shown           []atomic.Int64
	leave           context.CancelFunc
	reading         sync.WaitGroup

	mu   sync.RWMutex
	sent []time.Time // sent[n] is when the like after the first n was sent
}

// A door opens the stream of a viewer, in its first or a later attempt. The stream ends with ctx.
type door func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error)

// arrivingMax is how many viewers connect at the same time. In a busy proxy, each step of a handshake
// waits for the messages to all others. With few at a time, an audience would need minutes to enter.
const arrivingMax = 512

// gather returns when all viewers have their streams.
func gather(ctx context.Context, viewers int, open door) (*crowd, error) {
	c := &crowd{ages: load.NewLatencies(), shown: make([]atomic.Int64, viewers)}
	ctx, c.leave = context.WithCancel(ctx)
	var opening errgroup.Group
	opening.SetLimit(arrivingMax)
	for viewer := range viewers {
		opening.Go(func() error {
			stream, err := open(ctx, viewer, 0)
			if err != nil { // in the rush, a handshake can miss the node's time limit
				stream, err = open(ctx, viewer, 0)
			}
			if err == nil {
				c.reading.Go(func() { c.view(ctx, viewer, stream, open) })
			}
			return err
		})
	}
	if err := opening.Wait(); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *crowd) close() {
	c.leave()
	c.reading.Wait()
}

// view reads streams until ctx ends. It reconnects after as long as a node tells browsers to wait.
func (c *crowd) view(ctx context.Context, viewer int, stream io.ReadCloser, open door) {
	for attempt := 1; ; attempt++ {
		if stream != nil {
			c.read(viewer, stream)
		}
		if rig.Sleep(ctx, time.Second+rand.N(2*time.Second)) != nil {
			return
		}
		stream, _ = open(ctx, viewer, attempt) // nil after an error
	}
}

// read records how old the number on the screen is when a newer one replaces it: the time since the
// first like that it lacks was sent.
func (c *crowd) read(viewer int, stream io.ReadCloser) {
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(make([]byte, 1024), lineBytesMax)
	for first := true; lines.Scan(); {
		line := lines.Bytes()
		if !first {
			c.bytes.Add(int64(len(line) + 1))
		}
		if !bytes.HasPrefix(line, []byte(`data: {"`)) && !bytes.HasPrefix(line, []byte(socketData)) {
			continue
		}
		if !first {
			c.messages.Add(1)
		}
		first = false
		if likes, old := likesIn(line), c.shown[viewer].Load(); likes > old {
			c.mu.RLock()
			sent := c.sent[old]
			c.mu.RUnlock()
			c.ages.Record(time.Since(sent))
			c.shown[viewer].Store(likes)
		}
	}
}

// likesIn returns the value of the counter "likes" in a message, 0 if it has none.
func likesIn(message []byte) (likes int64) {
	_, digits, _ := bytes.Cut(message, []byte(`"counters":{"likes":`))
	for i := 0; i < len(digits) && '0' <= digits[i] && digits[i] <= '9'; i++ {
		likes = likes*10 + int64(digits[i]-'0')
	}
	return likes
}

// like records that a like is about to be sent, and returns how many have been.
func (c *crowd) like() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent = append(c.sent, time.Now())
	return int64(len(c.sent))
}

// await waits until every viewer shows at least this many likes.
func (c *crowd) await(ctx context.Context, likes int64) error {
	deadline := time.Now().Add(2 * awaitTimeout)
	for viewer := 0; viewer < len(c.shown); {
		if shown := c.shown[viewer].Load(); shown >= likes {
			viewer++
		} else if time.Now().After(deadline) {
			return fmt.Errorf("viewer %d shows %d likes instead of %d", viewer, shown, likes)
		} else if err := rig.Sleep(ctx, 10*awaitInterval); err != nil {
			return err
		}
	}
	return nil
}

// overHTTP1 returns a door that costs less CPU than net/http. The first attempt goes to the first
// address, and later ones to the others.
func overHTTP1(addrs []string, encrypted bool, request func(viewer int) []byte) door {
	return func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error) {
		conn, socket, err := dialViewer(ctx, addrs, encrypted, viewer, attempt)
		if err != nil {
			return nil, err
		}
		_, _ = conn.Write(request(viewer)) // reading fails, too
		response, err := http.ReadResponse(bufio.NewReaderSize(conn, 1024), nil)
		if err == nil && response.StatusCode != http.StatusOK {
			err = fmt.Errorf("status %d", response.StatusCode)
		}
		if err != nil {
			_ = socket.Close()
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{response.Body, socket}, nil
	}
}

// dialViewer returns the connection of a viewer, and the socket under it, which is closed when ctx ends.
func dialViewer(ctx context.Context, addrs []string, encrypted bool, viewer, attempt int) (net.Conn, *net.TCPConn, error) {
	addr := addrs[0]
	if attempt > 0 && len(addrs) > 1 {
		addr = addrs[1+(viewer+attempt)%(len(addrs)-1)]
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, nil, err
	}
	socket := conn.(*net.TCPConn)
	_ = socket.SetLinger(0) // otherwise the ports of closed connections run out
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	if encrypted {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	}
	return conn, socket, nil
}

// overHTTP2 returns a door with a connection for each viewer, as browsers have.
func overHTTP2(addr string, request func(viewer int) []byte) door {
	return func(ctx context.Context, viewer, _ int) (io.ReadCloser, error) {
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(request(viewer))))
		if err != nil {
			return nil, err
		}
		r.RequestURI, r.URL.Scheme, r.URL.Host = "", "https", addr
		transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP2(true)
		conn, err := transport.NewClientConn(ctx, "https", addr)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		response, err := conn.RoundTrip(r.WithContext(ctx))
		if err != nil {
			return nil, err
		}
		if response.StatusCode != http.StatusOK || response.ProtoMajor != 2 {
			return nil, fmt.Errorf("%s, status %d", response.Proto, response.StatusCode)
		}
		return response.Body, nil
	}
}

// streamRequest is httpRequest for a stream, with further header lines.
func streamRequest(method, path, body string, header ...string) []byte {
	lines := strings.Join(slices.Concat([]string{"", "Accept: text/event-stream"}, header, []string{""}), "\r\n")
	return bytes.Replace(httpRequest(method, path, body), []byte("\r\n"), []byte(lines), 1)
}
