// Package wire is a light client for HTTP and the Redis protocol. It writes prepared bytes to TCP connections,
// because the client of net/http would use as much CPU time as the measured system.
package wire

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Sender sends the request with the given sequence number and waits for the reply.
type Sender func(ctx context.Context, number int) error

// Connection sends one request at a time.
type Connection struct {
	Addr    string
	tcp     net.Conn // nil before the first request and after an error
	replies *bufio.Reader
}

// ReplyTimeout is longer than any reply takes while a system works.
const ReplyTimeout = 2 * time.Second

// Send writes a request unless it is nil, and calls read for the next reply. It connects if necessary, and that
// connection is closed when ctx ends.
func (c *Connection) Send(ctx context.Context, request []byte, read func(*bufio.Reader) error) (err error) {
	if c.tcp == nil {
		tcp, err := net.Dial("tcp", c.Addr)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = tcp.Close() })
		c.tcp, c.replies = tcp, bufio.NewReader(tcp)
	}
	defer func() {
		if err != nil {
			_ = c.tcp.Close()
			c.tcp = nil
		}
	}()
	if err := c.tcp.SetDeadline(time.Now().Add(ReplyTimeout)); err != nil {
		return err
	}
	if request != nil {
		if _, err := c.tcp.Write(request); err != nil {
			return err
		}
	}
	return read(c.replies)
}

// Over returns a Sender that uses a pool of count connections per address. A connection is closed
// when the context of its first request ends.
func Over(addrs []string, count int, request func(number int) []byte, read func(*bufio.Reader) error) Sender {
	idle := make(chan *Connection, count*len(addrs))
	for range count {
		for _, addr := range addrs {
			idle <- &Connection{Addr: addr}
		}
	}
	return func(ctx context.Context, number int) error {
		c := <-idle
		defer func() { idle <- c }()
		return c.Send(ctx, request(number), read)
	}
}

// ReadHTTP reads a response, which must have status 200, and discards its body.
func ReadHTTP(r *bufio.Reader) error {
	return ReadHTTPWith(func(body io.Reader) error {
		_, err := io.Copy(io.Discard, body)
		return err
	})(r)
}

// ReadHTTPWith returns a function like ReadHTTP that passes the body to read.
func ReadHTTPWith(read func(body io.Reader) error) func(*bufio.Reader) error {
	return func(r *bufio.Reader) error {
		response, err := http.ReadResponse(r, nil)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", response.StatusCode)
		}
		return read(response.Body)
	}
}

// HTTPRequest returns the bytes of a request with a JSON body.
func HTTPRequest(method, path, body string) []byte {
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", method, path, len(body), body)
}

// RedisCommand returns the bytes that client libraries send for a command.
func RedisCommand(words ...string) []byte {
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	return command
}

// ReadRedis reads a reply, which must be an integer, a string, or an array of them. Null and an
// empty array are errors, because they would mean that a read has found nothing.
func ReadRedis(r *bufio.Reader) error {
	line, err := r.ReadString('\n')
	if err != nil {
		return err
	}
	switch length, _ := strconv.Atoi(strings.TrimSpace(line[1:])); {
	case line[0] == ':':
	case line[0] == '$' && length >= 0:
		_, err = r.Discard(length + len("\r\n"))
	case line[0] == '*' && length > 0:
		for i := 0; i < length && err == nil; i++ {
			err = ReadRedis(r)
		}
	default:
		err = fmt.Errorf("redis: %s", strings.TrimSpace(line))
	}
	return err
}
