package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"time"
)

// Backup writes a backup of the whole cluster: one consistent copy with every change that was
// acknowledged before the call. "tally restore" reads it. If Backup returns an error, what it has
// written is incomplete and must not be used.
//
// The client's timeout limits the time until the backup begins, not the whole call. The node aborts
// the backup if the writer takes more than 10 seconds for 64 KiB.
func (c *Client) Backup(ctx context.Context, to io.Writer) error {
	return c.backup(ctx, "/v1/backup", to)
}

// BackupStale is like Backup but needs no majority. It writes the state of one node, which may lack
// recent changes.
func (c *Client) BackupStale(ctx context.Context, to io.Writer) error {
	return c.backup(ctx, "/v1/backup?consistency=stale", to)
}

func (c *Client) backup(caller context.Context, path string, to io.Writer) error {
	ctx := c.lend(caller)
	defer ctx.end()
	deadline := time.Now().Add(c.config.timeout)
	var refusal error // the latest refusal; more useful to report than a later timeout
	for failures := 0; ; failures++ {
		if err := c.open(); err != nil {
			return err
		}
		began, failed := c.tryBackup(ctx, deadline, path, to)
		switch {
		case failed == nil:
			return nil
		case began:
			return fmt.Errorf("client: the backup is incomplete: %w", failed.err)
		case failed.refusal != nil && !isTemporary(failed.refusal.Code):
			return fmt.Errorf("client: %w", failed.refusal)
		case failed.refusal != nil:
			refusal = failed.refusal
		}
		wait := backoff(failures/c.endpoints.count(), backoffMin, backoffMax)
		if time.Until(deadline) > wait && sleep(ctx, wait) {
			continue
		}
		if refusal != nil {
			return withCause(ctx, refusal)
		}
		return withCause(ctx, fmt.Errorf("%w: %w", ErrUnreachable, failed.err))
	}
}

// tryBackup asks one node for a backup, which must begin before the deadline. If there are other
// nodes, it waits for half of the remaining time, so that one of them can be tried.
func (c *Client) tryBackup(ctx context.Context, deadline time.Time, path string, to io.Writer) (began bool, _ *failure) {
	from := c.pickAny(ctx)
	connection, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.Until(deadline)
	if c.endpoints.count() > 1 {
		if end, ok := ctx.Deadline(); ok {
			limit = min(limit, time.Until(end))
		}
		limit = max(limit/2, attemptTimeMin)
	}
	idle := time.AfterFunc(limit, cancel)
	defer idle.Stop()
	response, _, failed := c.send(connection, from, &request{method: http.MethodGet, path: path, beginBy: time.Now().Add(limit)})
	if failed != nil {
		c.note(ctx, from, failed)
		return false, failed
	}
	defer func() {
		cancel() // first, because Close can wait for the rest of the body
		_ = response.Body.Close()
	}()
	if response.StatusCode != http.StatusOK {
		problem, _ := readBounded(response.Body, replyBytesMax) // refused handles a truncated body
		failed := refused(from, &request{}, response, problem)
		c.note(ctx, from, failed)
		return false, failed
	}
	checked := &checkedWriter{to: to, sum: sha256.New()}
	_, err := io.Copy(checked, &idleReader{body: response.Body, idle: idle})
	if err == nil {
		err = checked.check()
	}
	if err != nil {
		return true, &failure{err: err, definite: true}
	}
	return true, nil
}

// checkedWriter writes a backup and computes its checksum. A backup ends with the SHA-256 of all
// preceding bytes.
type checkedWriter struct {
	to   io.Writer
	sum  hash.Hash
	tail []byte // the last bytes, which may be the checksum
}

// Write implements io.Writer.
func (w *checkedWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.tail = append(w.tail, p[:n]...)
	if content := len(w.tail) - sha256.Size; content > 0 {
		w.sum.Write(w.tail[:content])
		w.tail = append(w.tail[:0], w.tail[content:]...)
	}
	return n, err
}

func (w *checkedWriter) check() error {
	if !bytes.Equal(w.tail, w.sum.Sum(nil)) {
		return errors.New("its checksum is wrong")
	}
	return nil
}
