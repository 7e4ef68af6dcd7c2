package history

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"tally/counter"
)

// ErrMalformed means that a file is not a valid history. The verdict on the run is then unknown.
var ErrMalformed = errors.New("the history is malformed")

// History is the history of a complete run.
type History struct {
	Run Run
	// Operations are sorted by invocation. Operation n is at index n-1.
	Operations []Operation
	Messages   []Timed[Message]
	Views      []Timed[View]
	Faults     []Timed[Fault]
	Hashes     []Timed[NodeHash]
	Removals   []Timed[Removal]
	Reports    []Timed[Report]
	// Ended means that the last line exists, so the run was not interrupted.
	Ended bool
	// Duration is the time of the last line.
	Duration time.Duration
}

// Timed is a value with the time at which it was recorded.
type Timed[T any] struct {
	At   time.Duration
	What T
}

// Operation is a request with its reply.
type Operation struct {
	ID       uint64
	Process  int
	Op       Op
	Invoked  time.Duration
	Returned time.Duration // undefined while Outcome is ""
	// Outcome is ok, fail or info. It is "" for a request without a reply at the end of the
	// history, which means the same as info.
	Outcome Type
	Reply   Reply
}

// Unknown reports whether the outcome is unknown.
func (o *Operation) Unknown() bool { return o.Outcome == TypeInfo || o.Outcome == "" }

// OK reports whether the request succeeded.
func (o *Operation) OK() bool { return o.Outcome == TypeOK }

// Load reads the history at path. If its content is invalid, the error wraps ErrMalformed.
func Load(path string) (*History, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("load the history: %w", err)
	}
	defer file.Close()
	return Decode(file)
}

// Decode reads and validates a history. Times never go back, a process has one request at a time,
// and each reply belongs to an invocation of the same process.
func Decode(r io.Reader) (*History, error) {
	d := decoder{busy: map[int]uint64{}}
	err := Lines(r, func(e Entry) error { return d.add(e) })
	if err != nil {
		return nil, err
	}
	return &d.history, nil
}

// Lines calls f for each line of a history, in order, and stops at the first error.
func Lines(r io.Reader, f func(Entry) error) error {
	buffered := bufio.NewReaderSize(r, 1<<20)
	for number := 1; ; number++ {
		line, err := buffered.ReadBytes('\n')
		if errors.Is(err, io.EOF) && len(bytes.TrimSpace(line)) == 0 {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read the history: %w", err)
		}
		var e Entry
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("%w: line %d: %w", ErrMalformed, number, err)
		}
		if err := f(e); err != nil {
			return fmt.Errorf("%w: line %d: %w", ErrMalformed, number, err)
		}
	}
}

type decoder struct {
	history History
	busy    map[int]uint64 // the request in progress of each process
}

func (d *decoder) add(e Entry) error {
	h := &d.history
	switch {
	case e.Time < h.Duration:
		return fmt.Errorf("time goes back from %d to %d", h.Duration, e.Time)
	case h.Ended:
		return errors.New("it comes after the last line")
	}
	h.Duration = e.Time
	switch {
	case e.Type == TypeRun && e.Run != nil:
		h.Run = *e.Run
	case e.Type == TypeInvoke && e.Op != nil:
		return d.invoke(e)
	case (e.Type == TypeOK || e.Type == TypeFail || e.Type == TypeInfo) && e.Reply != nil:
		return d.complete(e)
	case e.Type == TypeMessage && e.Message != nil:
		h.Messages = append(h.Messages, Timed[Message]{e.Time, *e.Message})
	case e.Type == TypeView && e.View != nil:
		h.Views = append(h.Views, Timed[View]{e.Time, *e.View})
	case e.Type == TypeFault && e.Fault != nil:
		h.Faults = append(h.Faults, Timed[Fault]{e.Time, *e.Fault})
	case e.Type == TypeHash && e.Hash != nil:
		h.Hashes = append(h.Hashes, Timed[NodeHash]{e.Time, *e.Hash})
	case e.Type == TypeRemoval && e.Removal != nil:
		h.Removals = append(h.Removals, Timed[Removal]{e.Time, *e.Removal})
	case e.Type == TypeReport && e.Report != nil:
		h.Reports = append(h.Reports, Timed[Report]{e.Time, *e.Report})
	case e.Type == TypeEnd:
		h.Ended = true
	default:
		return fmt.Errorf("a line of type %q lacks its fields", e.Type)
	}
	return nil
}

func (d *decoder) invoke(e Entry) error {
	h := &d.history
	if e.ID != uint64(len(h.Operations))+1 {
		return fmt.Errorf("invocation %d comes after %d", e.ID, len(h.Operations))
	}
	if other := d.busy[e.Process]; other != 0 {
		return fmt.Errorf("process %d invokes %d while %d is in progress", e.Process, e.ID, other)
	}
	if err := e.Op.check(); err != nil {
		return err
	}
	d.busy[e.Process] = e.ID
	h.Operations = append(h.Operations, Operation{ID: e.ID, Process: e.Process, Op: *e.Op, Invoked: e.Time})
	return nil
}

// check returns an error if an operation is invalid.
func (o *Op) check() error {
	if len(o.Parts) == 0 || o.Kind != Batch && len(o.Parts) != 1 {
		return fmt.Errorf("a %s of %d parts", o.Kind, len(o.Parts))
	}
	for _, p := range o.Parts {
		if o.Kind != Batch && p.Kind != o.Kind || o.Kind == Batch && p.Kind.IsRead() {
			return fmt.Errorf("a %s with a part that is a %s", o.Kind, p.Kind)
		}
		if p.Kind.IsRead() {
			continue
		}
		kind, known := counter.ParseKind(string(p.Kind))
		if !known {
			return fmt.Errorf("there is no operation %q", p.Kind)
		}
		if info := kind.Info(); !info.TakesKeys && !info.EndsHold && !info.Guards && len(p.Counters) == 0 {
			return fmt.Errorf("a %s of no counters", p.Kind)
		}
	}
	return nil
}

func (d *decoder) complete(e Entry) error {
	h := &d.history
	if e.ID == 0 || e.ID > uint64(len(h.Operations)) || d.busy[e.Process] != e.ID {
		return fmt.Errorf("process %d completes %d, which it has not invoked", e.Process, e.ID)
	}
	o := &h.Operations[e.ID-1]
	if e.Type == TypeOK && len(e.Reply.Outcomes) != len(o.Op.Parts) {
		return fmt.Errorf("%d outcomes for the %d parts of %d", len(e.Reply.Outcomes), len(o.Op.Parts), e.ID)
	}
	o.Outcome, o.Returned, o.Reply = e.Type, e.Time, *e.Reply
	delete(d.busy, e.Process)
	if e.Type == TypeInfo {
		// The request may still take effect, so the process cannot send another one.
		d.busy[e.Process] = e.ID
	}
	return nil
}
