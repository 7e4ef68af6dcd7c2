package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// sender sends the request with the given sequence number and waits for the reply.
type sender func(ctx context.Context, number int) error

// connection sends one request at a time. It writes raw bytes to a TCP connection, because the
// net/http client would use as much CPU as the measured system.
type connection struct {
	addr    string
	tcp     net.Conn // nil before the first request and after an error
	replies *bufio.Reader
}

// replyTimeout is longer than any reply takes while a system works.
const replyTimeout = 2 * time.Second

func (c *connection) send(ctx context.Context, request []byte, read func(*bufio.Reader) error) (err error) {
	if c.tcp == nil {
		tcp, err := net.Dial("tcp", c.addr)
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
	if err := c.tcp.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
		return err
	}
	if _, err := c.tcp.Write(request); err != nil {
		return err
	}
	return read(c.replies)
}

// over returns a sender that uses a pool of count connections per address. A connection is closed
// when the context of its first request ends.
func over(addrs []string, count int, request func(number int) []byte, read func(*bufio.Reader) error) sender {
	idle := make(chan *connection, count*len(addrs))
	for range count {
		for _, addr := range addrs {
			idle <- &connection{addr: addr}
		}
	}
	return func(ctx context.Context, number int) error {
		c := <-idle
		defer func() { idle <- c }()
		return c.send(ctx, request(number), read)
	}
}

// overHTTP returns a request type that sends content and expects status 200.
func overHTTP(content func(number int) []byte) request {
	return func(connections int, addrs ...string) sender { return over(addrs, connections, content, readHTTP) }
}

// readHTTP reads a reply, which must have status 200.
func readHTTP(r *bufio.Reader) error {
	response, err := http.ReadResponse(r, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// httpRequest returns the bytes of a request with a JSON body.
func httpRequest(method, path, body string) []byte {
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", method, path, len(body), body)
}
