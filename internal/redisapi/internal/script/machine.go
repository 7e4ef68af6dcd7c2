package script

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"
)

// The limits of one run.
const (
	// StepsMax counts statements, operators and calls. Whatever takes longer for larger values counts
	// by their size. BenchmarkSteps shows the time of the slowest steps.
	StepsMax = 500_000
	// BytesMax limits all memory that a run allocates, whether or not it is still used.
	BytesMax = 16 << 20
	// TimeMax ends scripts whose commands are slow, or that get little CPU time.
	TimeMax = time.Second

	callDepthMax = 200
	resultsMax   = 8000   // with the arguments, of one call of the library, as in Lua
	stackMax     = 50_000 // values

	// A run beyond lightSteps or lightBytes is heavy. Only a few heavy runs proceed at a time.
	lightSteps = 10_000
	lightBytes = 256 << 10
	// checkSteps is how many steps pass between two looks at the clock.
	checkSteps = 1024
)

// What work and memory count.
const (
	bytesPerStep    = 32  // of text that is copied, hashed or searched
	comparedPerStep = 512 // bytes
	valuesPerStep   = 8   // that are copied
	mathSteps       = 10
	commandSteps    = 50
	errorSteps      = 100
	matchedPerStep  = 16  // bytes of a command's pattern that are compared
	slowNumberSteps = 500 // for a conversion that may need arbitrary precision

	valueBytes   = 16
	nodeBytes    = 48
	objectBytes  = 80 // an empty table, or a function
	closureBytes = 64 // a compiled node of the syntax tree
)

// LimitError says which limit a script has exceeded, or what it has used that is not supported.
type LimitError string

func (e LimitError) Error() string { return string(e) }

var (
	errStack = LimitError(fmt.Sprintf("stack overflow: a script may nest at most %d calls, with %d values", callDepthMax, stackMax))
	errHeavy = fmt.Errorf("the script is too long for an urgent run: %w", context.DeadlineExceeded)
)

// Runner runs scripts. It is safe for concurrent use.
type Runner struct {
	machines sync.Pool
	heavy    chan struct{} // has an element for each heavy run
}

// NewRunner returns a runner whose heavy runs take at most half of the processors.
func NewRunner() *Runner {
	return &Runner{heavy: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// Call is one run of a script.
type Call struct {
	Script     *Script
	Keys, Args []string
	// Command executes a command of Redis. An error ends the script, which cannot catch it.
	Command func(arguments []string) (Reply, error)
	// Urgent means that all other transactions wait for this run. It ends with
	// context.DeadlineExceeded as soon as the runs of its transaction are heavy together.
	Urgent bool
	// Usage is shared by the runs of one transaction.
	Usage *Usage

	machine *machine // of the run
}

// Matched charges the run for the bytes of a pattern that a command has compared. Only Command may
// call it. It does not return if the run has reached a limit.
func (c *Call) Matched(bytes int) { c.machine.step(bytes / matchedPerStep) }

// Usage is what some runs have taken together. Beyond the limits of one run, no further run begins.
// Otherwise a transaction of many scripts could hold up all others until its deadline.
type Usage struct {
	steps, bytes int
	took         time.Duration
}

// Run runs a script and returns its reply. If the script raises an error, the error is a Failure.
// Otherwise it is a LimitError, an error of c.Command, or that of a context.
func (r *Runner) Run(ctx context.Context, c *Call) (reply Reply, err error) {
	if c.Usage.steps > StepsMax || c.Usage.took > TimeMax {
		return nil, LimitError(fmt.Sprintf("the scripts of a transaction may take at most %d steps and %v together", StepsMax, TimeMax))
	}
	m, _ := r.machines.Get().(*machine)
	if m == nil {
		m = newMachine(r.heavy)
	}
	c.machine = m
	m.run = run{ctx: ctx, Call: c, began: time.Now(), lastID: 1 << 16}
	defer func() {
		if reason := recover(); m.stopped != nil {
			err = m.stopped
		} else if reason != nil { // a bug must not end the leader
			err = LimitError(fmt.Sprintf("the interpreter has failed, please report this: %.200v", reason))
		}
		if m.isHeavy {
			<-r.heavy
		}
		c.Usage.steps, c.Usage.bytes, c.Usage.took = c.Usage.steps+m.steps, c.Usage.bytes+m.bytes, c.Usage.took+time.Since(m.began)
		if cap(m.stack)+cap(m.lines) <= 1024 {
			clear(m.stack[:cap(m.stack)])
			m.run, m.stack, m.lines, *m.keys, *m.argv = run{}, m.stack[:0], m.lines[:0], nil, nil
			r.machines.Put(m)
		}
	}()
	m.step(len(c.Script.Source) / bytesPerStep / 4) // the cache has hashed it, or even compiled it
	text := func(s string) value { return s }
	*m.keys, *m.argv = listOf(m, c.Keys, text), listOf(m, c.Args, text)
	m.push(c.Script.main)
	if failure := m.try(0); failure != nil {
		return nil, m.failureOf(failure.value)
	}
	return m.replyOf(m.pop(0), 0), nil
}

// machine is an interpreter. Scripts cannot change its tables, so it serves one after the other.
type machine struct {
	globals, stringMeta *table
	keys, argv          *value // in globals
	heavy               chan struct{}
	stack               []value
	lines               []int32 // for each level of calls; 0 for a native function
	run
}

// run is the state of a machine that belongs to one run.
type run struct {
	*Call
	frame
	ctx          context.Context
	began        time.Time
	steps, bytes int
	nextCheck    int // the value of steps at which to call check
	isHeavy      bool
	lastID       uint32
	random       uint64 // 0 until it is used
	stopped      error
}

func newMachine(heavy chan struct{}) *machine {
	m := &machine{heavy: heavy, nextCheck: StepsMax}
	m.openLibrary()
	return m
}

func (m *machine) newID() uint32 {
	m.lastID++
	return m.lastID
}

// spend counts work, if possible before it is done. It does not return beyond a limit.
func (m *machine) spend(steps, bytes int) {
	m.bytes += bytes
	if bytes > lightBytes/checkSteps {
		m.nextCheck = 0
	}
	m.step(steps)
}

// step is spend without memory. It is small enough to be inlined.
func (m *machine) step(count int) {
	if m.steps += count; m.steps >= m.nextCheck {
		m.check()
	}
}

// spendText counts a new string.
func (m *machine) spendText(length int) { m.spend(1+length/bytesPerStep, length) }

// stop ends the run. The script cannot catch this, or it would go on with another result than in Redis.
func (m *machine) stop(reason error) {
	m.stopped = reason
	panic(reason)
}

func (m *machine) refuse(what string) { m.stop(LimitError(what + " is not supported in scripts")) }

// check stops a run that is beyond a limit. It waits if the run has become heavy.
func (m *machine) check() {
	if m.Call == nil {
		return // the library is being built
	}
	m.nextCheck = m.steps + checkSteps
	took := time.Since(m.began)
	switch {
	case m.steps > StepsMax:
		m.stop(LimitError(fmt.Sprintf("a script may take at most %d steps", StepsMax)))
	case m.bytes > BytesMax:
		m.stop(LimitError(fmt.Sprintf("a script may allocate at most %d MiB", BytesMax>>20)))
	case took > TimeMax:
		m.stop(LimitError(fmt.Sprintf("a script may run for at most %v", TimeMax)))
	case m.Urgent && (m.Usage.steps+m.steps > lightSteps || m.Usage.bytes+m.bytes > lightBytes):
		m.stop(errHeavy)
	case !m.isHeavy && !m.Urgent && (m.steps > lightSteps || m.bytes > lightBytes):
		select {
		case m.heavy <- struct{}{}:
			m.isHeavy, m.began = true, time.Now().Add(-took)
		case <-m.ctx.Done():
			m.stop(m.ctx.Err())
		}
	}
}
