package script

import (
	"fmt"
	"slices"
)

// frame is the state of the function that runs.
type frame struct {
	args     []value // of a native function, or "..."
	base     int     // where the slots of local variables begin in the stack
	upvalues []*cell
	depth    int
}

// raised is the panic of an error that a script can catch.
type raised struct{ value value }

func (m *machine) push(values ...value) {
	m.stack = append(m.stack, values...)
}

// pop removes the values from an index on, and returns the first, or nil.
func (m *machine) pop(at int) (first value) {
	if at < len(m.stack) {
		first = m.stack[at]
	}
	m.stack = m.stack[:at]
	return first
}

// adjust drops values, or pushes nil, until the stack has the given size.
func (m *machine) adjust(size int) {
	for len(m.stack) < size {
		m.stack = append(m.stack, nil)
	}
	m.stack = m.stack[:size]
}

// bind pops the values from an index on into new local variables.
func (m *machine) bind(at, slot, count int) {
	m.step(count / valuesPerStep)
	m.adjust(at + count)
	copy(m.stack[m.base+slot:], m.stack[at:])
	m.stack = m.stack[:at]
}

// callee returns the function at an index of the stack. For a table, it inserts that of __call.
func (m *machine) callee(at int) *function {
	f, ok := m.stack[at].(*function)
	if !ok {
		if f, ok = m.handler(m.stack[at], "__call").(*function); !ok {
			m.fail("attempt to call a %s value", typeOf(m.stack[at]))
		}
		m.stack = slices.Insert(m.stack, at, value(f))
	}
	return f
}

// call replaces a function and the arguments above it by its results.
func (m *machine) call(at int) {
	caller, levels := m.frame, len(m.lines)
	if m.depth++; m.depth > callDepthMax || len(m.stack) > stackMax {
		m.stop(errStack)
	}
	for next := tailCall; next == tailCall; {
		f := m.callee(at)
		m.lines, m.args, m.base = append(m.lines, 0), m.stack[at+1:], len(m.stack)
		results := m.base
		if f.native != nil {
			f.native(m)
			next = returned
		} else {
			results += f.code.slots
			given := min(len(m.args), f.code.parameters)
			m.push(m.args[:given]...)
			m.adjust(results)
			m.args, m.upvalues = m.args[given:], f.upvalues
			if f.code.argTable {
				arg := m.newTable(len(m.args), 1)
				m.set(arg, "n", float64(copy(arg.array, m.args)))
				m.stack[m.base+f.code.parameters] = arg
			}
			next = f.code.body(m)
		}
		m.at(0) // a tail call leaves a level without a line
		m.step(1 + (len(m.stack)-at)/valuesPerStep)
		values := m.stack[results:]
		m.stack = m.stack[:at]
		m.push(values...)
	}
	m.frame, m.lines = caller, m.lines[:levels]
}

// apply calls a function, and returns its first result.
func (m *machine) apply(f value, arguments ...value) value {
	at := len(m.stack)
	m.push(f)
	m.push(arguments...)
	m.call(at)
	return m.pop(at)
}

// try is call, but an error removes the function and its arguments, and is returned.
func (m *machine) try(at int) (failure *raised) {
	caller, levels, ended := m.frame, len(m.lines), false
	defer func() {
		if ended || m.stopped != nil {
			return
		}
		reason := recover()
		if failure, _ = reason.(*raised); failure == nil {
			panic(reason)
		}
		m.steps += errorSteps + 8*(m.depth-caller.depth) // a panic visits each frame
		m.frame, m.lines, m.stack = caller, m.lines[:levels], m.stack[:at]
	}()
	m.call(at)
	ended = true
	return nil
}

// at records the line that the current function has reached.
func (m *machine) at(line int) { m.lines[len(m.lines)-1] = int32(line) }

// where returns the prefix of an error for the function that is some levels above the current one.
func (m *machine) where(level int) string {
	if i := len(m.lines) - 1 - level; i >= 0 && m.lines[i] > 0 {
		return fmt.Sprintf("%s:%d: ", chunkName, m.lines[i])
	}
	return ""
}

// fail raises an error in the current function, or for a native one in its caller.
func (m *machine) fail(format string, arguments ...any) {
	where := m.where(0)
	if where == "" {
		where = m.where(1)
	}
	text := where + fmt.Sprintf(format, arguments...)
	m.spendText(len(text))
	panic(&raised{text})
}
