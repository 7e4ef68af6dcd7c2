package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
)

// pollData begins the response of a long poll.
const pollData = `{"group":`

// overPolls returns a door that watches a group with one long poll after the other.
func overPolls(dial dialer, group string, token func(viewer int) string) door {
	return func(ctx context.Context, viewer, attempt int) (io.ReadCloser, error) {
		conn, socket, err := dial(ctx, viewer, attempt)
		if err != nil {
			return nil, err
		}
		lines := &pollLines{Closer: socket, conn: conn, responses: bufio.NewReaderSize(conn, 1024), group: group, token: token(viewer)}
		if err := lines.next(); err != nil {
			_ = socket.Close()
			return nil, err
		}
		return lines, nil
	}
}

// pollLines reads the bodies of long polls. Each is one line.
type pollLines struct {
	io.Closer
	conn         net.Conn
	responses    *bufio.Reader
	group, token string
	query        string // has the cursor; empty in the first poll
	unread       bytes.Buffer
}

func (p *pollLines) next() error {
	const request = "GET /v1/groups/%s/watch%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n"
	if _, err := fmt.Fprintf(p.conn, request, p.group, p.query, p.token); err != nil {
		return err
	}
	response, err := http.ReadResponse(p.responses, nil)
	if err != nil {
		return err
	}
	if _, err := p.unread.ReadFrom(response.Body); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", response.StatusCode, &p.unread)
	}
	_, rest, _ := bytes.Cut(p.unread.Bytes(), []byte(`"cursor":"`))
	cursor, _, _ := bytes.Cut(rest, []byte(`"`))
	p.query = "?cursor=" + string(cursor)
	return nil
}

func (p *pollLines) Read(to []byte) (int, error) {
	if p.unread.Len() == 0 {
		if err := p.next(); err != nil {
			return 0, err
		}
	}
	return p.unread.Read(to)
}
