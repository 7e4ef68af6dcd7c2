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
)

// A crowd are viewers of the counter "likes", which begins at 0 and only increases by 1.
type crowd struct {
	replaced        func(old int64) // called when a viewer gets a newer number
	messages, bytes atomic.Int64    // after the first message of each stream
	resets          atomic.Int64    // among these messages
	reconnects      atomic.Int64    // attempts
	shown           []atomic.Int64
	leave           context.CancelFunc
	reading         sync.WaitGroup
}

// A door opens the stream of a viewer, in its first or a later attempt. The stream ends with ctx.
type door func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error)

// arrivingMax is how many viewers connect at the same time. In a busy proxy, each step of a handshake
// waits for the messages to all others. With few at a time, an audience would need minutes to enter.
const arrivingMax = 512

// gather returns when all viewers have their streams.
func gather(ctx context.Context, viewers int, open door, replaced func(old int64)) (*crowd, error) {
	c := &crowd{replaced: replaced, shown: make([]atomic.Int64, viewers)}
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
		c.reconnects.Add(1)
		stream, _ = open(ctx, viewer, attempt) // nil after an error
	}
}

// read shows the likes of each message, until the stream ends.
func (c *crowd) read(viewer int, stream io.ReadCloser) {
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(make([]byte, 1024), lineBytesMax)
	for first := true; lines.Scan(); {
		line := lines.Bytes()
		if !first {
			c.bytes.Add(int64(len(line) + 1))
		}
		if !hasValues(line) {
			continue
		}
		if !first {
			c.messages.Add(1)
		}
		likes, isReset := likesIn(line)
		if isReset && !first {
			c.resets.Add(1)
		}
		first = false
		if old := c.shown[viewer].Load(); likes > old {
			c.replaced(old)
			c.shown[viewer].Store(likes)
		}
	}
}

// hasValues reports whether a line is a message of a stream, a socket or a long poll.
func hasValues(line []byte) bool {
	return bytes.HasPrefix(line, []byte(`data: {"`)) || bytes.HasPrefix(line, []byte(socketData)) || bytes.HasPrefix(line, []byte(pollData))
}

// likesIn returns the newest value of the counter "likes" in a message, 0 if it has none. It decodes
// no JSON, because the viewers would then need more CPU than the nodes.
func likesIn(message []byte) (likes int64, isReset bool) {
	const beforeValue = `"key":"likes","value":`
	_, events, _ := bytes.Cut(message, []byte(`"events":[`))
	isReset = bytes.HasPrefix(events, []byte(`{"type":"reset"`))
	var digits []byte
	if last := bytes.LastIndex(events, []byte(beforeValue)); last >= 0 {
		digits = events[last+len(beforeValue):]
	} else {
		_, digits, _ = bytes.Cut(message, []byte(`"likes":`))
	}
	digits = bytes.TrimPrefix(digits, []byte(`"`)) // with int64=string
	for i := 0; i < len(digits) && '0' <= digits[i] && digits[i] <= '9'; i++ {
		likes = likes*10 + int64(digits[i]-'0')
	}
	return likes, isReset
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

// overHTTP1 returns a door that costs less CPU than net/http.
func overHTTP1(dial dialer, request func(viewer int) []byte) door {
	return func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error) {
		conn, socket, err := dial(ctx, viewer, attempt)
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

// A dialer returns the connection of a viewer, and the socket under it, which is closed when ctx ends.
type dialer func(ctx context.Context, viewer, attempt int) (net.Conn, *net.TCPConn, error)

// toFirst returns a dialer whose first attempt goes to the first address, and later ones to the others.
func toFirst(addrs []string, encrypted bool) dialer {
	return func(ctx context.Context, viewer, attempt int) (net.Conn, *net.TCPConn, error) {
		addr := addrs[0]
		if attempt > 0 && len(addrs) > 1 {
			addr = addrs[1+(viewer+attempt)%(len(addrs)-1)]
		}
		return dialViewer(ctx, nil, addr, encrypted)
	}
}

func dialViewer(ctx context.Context, source net.Addr, addr string, encrypted bool) (net.Conn, *net.TCPConn, error) {
	conn, err := (&net.Dialer{LocalAddr: source}).DialContext(ctx, "tcp", addr)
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
