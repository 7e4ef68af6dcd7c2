package rig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// exitTimeout is how long a child may take to exit after its context has ended.
const exitTimeout = 15 * time.Second

// Child is a process that sends load. It reads and prints JSON, and exits when its input ends.
type Child struct {
	*exec.Cmd
	input  io.WriteCloser
	output *json.Decoder
}

// StartChild starts a command.
func StartChild(ctx context.Context, command ...string) (*Child, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	cmd.Cancel = input.Close
	cmd.WaitDelay = exitTimeout
	return &Child{cmd, input, json.NewDecoder(output)}, cmd.Start()
}

// Send writes a line to the child.
func (c *Child) Send(message any) error { return json.NewEncoder(c.input).Encode(message) }

// Receive waits for the child's next line.
func (c *Child) Receive(message any) error {
	if err := c.output.Decode(message); err != nil {
		return fmt.Errorf("the process of the callers does not report: %w", err)
	}
	return nil
}

// Close ends the child's input, and waits until it exits.
func (c *Child) Close() error {
	_ = c.input.Close() // the end of the context closes it, too
	return c.Wait()
}
