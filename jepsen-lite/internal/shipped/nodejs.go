//go:build linux

package shipped

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"tally/jepsen-lite/history"
)

//go:embed driver.mjs
var driver []byte

//go:embed relay.mjs
var relay []byte

// request is a line for driver.mjs.
type request struct {
	ID     int    `json:"id"`
	Call   string `json:"call"`
	Client int    `json:"client,omitempty"` // the ID of its "connect"

	Endpoints []string `json:"endpoints,omitempty"`
	Transport string   `json:"transport,omitempty"`
	Group     string   `json:"group,omitempty"`
	Key       string   `json:"key,omitempty"`
	Delta     int64    `json:"delta,omitempty"`
	Excessive bool     `json:"excessive,omitempty"`
	Tenant    string   `json:"tenant,omitempty"`
	Prefix    string   `json:"prefix,omitempty"`
	Cursor    string   `json:"cursor,omitempty"`
}

// answer is a line from driver.mjs. Watches, live queries and consumers get many.
type answer struct {
	ID    int                  `json:"id"`
	Value int64                `json:"value"`
	Page  history.ReportedPage `json:"page"`

	OnlyHTTP bool `json:"onlyHTTP"` // the nodes take no requests on sockets

	Error    string `json:"error"`
	Code     string `json:"code"`
	Definite bool   `json:"definite"`
}

// nodeJS is the process that runs all JavaScript clients.
type nodeJS struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed at the end of the process's output

	sending sync.Mutex
	input   io.WriteCloser

	mu    sync.Mutex
	ids   int
	calls map[int]*call
}

// call is a request that expects answers.
type call struct {
	answers chan answer
	over    chan struct{}
}

// startNodeJS starts the driver with the client's source in dir.
func startNodeJS(dir, logPath string) (*nodeJS, error) {
	script := filepath.Join(dir, "driver.mjs")
	if err := os.WriteFile(script, driver, 0o644); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "relay.mjs"), relay, 0o644); err != nil {
		return nil, err
	}
	log, err := os.Create(logPath)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the child has its own descriptor
	// The driver exits at the end of its input.
	cmd := exec.Command("node", script, filepath.Join(dir, jsEntry))
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Setpgid: true}
	n := &nodeJS{cmd: cmd, ended: make(chan struct{}), calls: map[int]*call{}}
	if n.input, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start Node.js: %w", err)
	}
	go n.dispatch(output)
	return n, nil
}

// dispatch passes each answer to its call.
func (n *nodeJS) dispatch(output io.Reader) {
	defer close(n.ended)
	for lines := json.NewDecoder(output); ; {
		var a answer
		if lines.Decode(&a) != nil {
			return
		}
		n.mu.Lock()
		c := n.calls[a.ID]
		n.mu.Unlock()
		if c != nil {
			select {
			case c.answers <- a:
			case <-c.over:
			}
		}
	}
}

var errNodeJSEnded = errors.New("the process of the JavaScript clients has ended; see logs/nodejs.log")

// do sends a request, and passes its answers to receive until that returns false.
func (n *nodeJS) do(ctx context.Context, r request, receive func(answer) bool) error {
	c := &call{answers: make(chan answer, 1), over: make(chan struct{})}
	n.mu.Lock()
	n.ids++
	r.ID = n.ids
	n.calls[r.ID] = c
	n.mu.Unlock()
	defer func() {
		close(c.over)
		n.mu.Lock()
		delete(n.calls, r.ID)
		n.mu.Unlock()
		n.send(request{ID: r.ID, Call: "end"})
	}()

	n.send(r)
	for {
		select {
		case a := <-c.answers:
			if !receive(a) {
				return nil
			}
		case <-n.ended:
			return errNodeJSEnded
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (n *nodeJS) send(r request) {
	n.sending.Lock()
	defer n.sending.Unlock()
	_ = json.NewEncoder(n.input).Encode(r) // fails only if the process has ended, which do reports
}

// close ends the process. It returns an error if the process has failed before.
func (n *nodeJS) close() error {
	_ = n.input.Close()
	<-n.ended
	if err := n.cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %w", errNodeJSEnded, err)
	}
	return nil
}
