package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"tally/bench/internal/wire"
)

// A door opens the stream of a viewer, in its first or a later attempt. The stream ends with ctx.
type door func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error)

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
	return bytes.Replace(wire.HTTPRequest(method, path, body), []byte("\r\n"), []byte(lines), 1)
}
