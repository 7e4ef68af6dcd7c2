package demo

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// progressInterval is how often the progress of the writers is printed.
const progressInterval = 5 * time.Second

// readCommands reads and runs commands until "quit", until ctx ends, or until the output is closed.
// It keeps running at the end of the input.
func (s *session) readCommands(ctx context.Context, in io.Reader, out *lines) error {
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	commands := readLines(ctx, in)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-out.closed:
			return nil
		case <-ticker.C:
			progress := s.writers.progress()
			out.log(progress.String() + "; " + progress.answers())
		case command, ok := <-commands:
			if !ok {
				commands = nil
				continue
			}
			err := s.run(ctx, command)
			if errors.Is(err, errQuit) {
				return nil
			}
			if errors.Is(err, errNotExact) {
				return err
			}
			if err != nil {
				out.log(err.Error())
			}
		}
	}
}

// readLines returns a channel of input lines. A read that blocks cannot be cancelled, so its
// goroutine may live as long as the process.
func readLines(ctx context.Context, in io.Reader) <-chan string {
	read := make(chan string)
	go func() {
		defer close(read)
		scanner := bufio.NewScanner(in)
		for scanner.Scan() {
			select {
			case read <- strings.TrimSpace(scanner.Text()):
			case <-ctx.Done():
				return
			}
		}
	}()
	return read
}

// lines prints lines and is safe for concurrent use. After the first error it prints nothing.
type lines struct {
	closed chan struct{} // closed after an error

	mu  sync.Mutex
	out io.Writer // nil after an error
}

func newLines(out io.Writer) *lines { return &lines{out: out, closed: make(chan struct{})} }

func (l *lines) print(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.out == nil {
		return
	}
	if _, err := fmt.Fprintln(l.out, text); err != nil {
		l.out = nil
		close(l.closed)
	}
}

// log prints an event with its time.
func (l *lines) log(text string) { l.print(event{time.Now(), text}.String()) }
