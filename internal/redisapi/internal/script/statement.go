package script

import (
	"fmt"
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// The limits of a script's syntax. The last two are those of Lua.
const (
	nestingMax  = 500
	localsMax   = 200
	upvaluesMax = 60
)

// A statement returns how to go on. Before returned and tailCall, it has pushed the results, or a
// function and its arguments.
type statement func(*machine) flow

type flow int

const (
	onward flow = iota
	broke
	returned
	tailCall
)

// code is a compiled function.
type code struct {
	body              statement
	parameters, slots int
	// argTable means that the slot after the parameters gets the table "arg" of Lua 5.0.
	argTable bool
}

// cell holds a local variable that a closure uses. It replaces the value in the variable's slot.
type cell struct{ value value }

// compiler turns a syntax tree into closures of Go, which must not keep its nodes. It panics with
// an error if the script is invalid.
type compiler struct {
	*scope
	visible     map[string]*variable
	depth, line int
	steps       int // of the current statement, without its blocks
	bytes       int // at least what the closures take
}

// scope is a function that is being compiled.
type scope struct {
	*code
	locals, upvalues []*variable
	hasDots, inLoop  bool
	zeroSign         float64 // 1 or -1 after a constant that is zero
}

type variable struct {
	name  string
	owner *scope
	slot  int
	hides *variable
}

func (c *compiler) require(ok bool, format string, arguments ...any) {
	if !ok {
		panic(fmt.Errorf("%s:%d: %s", chunkName, c.line, fmt.Sprintf(format, arguments...)))
	}
}

// enter begins a node of the tree. The caller defers the result.
func (c *compiler) enter() (leave func()) {
	c.depth++
	c.bytes += closureBytes
	c.require(c.depth <= nestingMax, "a script may nest at most %d blocks or operators", nestingMax)
	return func() { c.depth-- }
}

// declare adds local variables, and returns the slot of the first.
func (c *compiler) declare(names ...string) int {
	for _, name := range names {
		c.visible[name] = &variable{name, c.scope, len(c.locals), c.visible[name]}
		c.locals = append(c.locals, c.visible[name])
	}
	c.slots = max(c.slots, len(c.locals))
	c.require(c.slots <= localsMax, "a function may have at most %d local variables", localsMax)
	return len(c.locals) - len(names)
}

// forget ends the scope of the variables from a slot on.
func (c *compiler) forget(slot int) {
	for _, v := range slices.Backward(c.locals[slot:]) {
		c.visible[v.name] = v.hides
	}
	c.locals = c.locals[:slot]
}

// upvalue returns the index of a variable of an enclosing function.
func (c *compiler) upvalue(v *variable) int {
	if !slices.Contains(c.upvalues, v) {
		c.upvalues = append(c.upvalues, v)
		c.require(len(c.upvalues) <= upvaluesMax, "a function may have at most %d upvalues", upvaluesMax)
	}
	return slices.Index(c.upvalues, v)
}

func (c *compiler) block(list []ast.Stmt) statement {
	slot := len(c.locals)
	block := c.sequence(list)
	c.forget(slot)
	return block
}

// sequence is a block whose variables stay visible.
func (c *compiler) sequence(list []ast.Stmt) statement {
	type counted struct {
		run         statement
		steps, line int
	}
	outerSteps, all := c.steps, make([]counted, len(list))
	for i, s := range list {
		c.steps, c.line = 0, s.Line()
		run := c.statement(s)
		all[i] = counted{run, max(1, c.steps), s.Line()}
	}
	c.steps, c.bytes = outerSteps, c.bytes+closureBytes*(1+len(list))
	return func(m *machine) flow {
		for i := range all {
			s := &all[i]
			m.at(s.line)
			m.step(s.steps)
			if next := s.run(m); next != onward {
				return next
			}
		}
		return onward
	}
}

func (c *compiler) statement(s ast.Stmt) statement {
	defer c.enter()()
	switch s := s.(type) {
	case *ast.LocalAssignStmt:
		// The tree of "local function f" differs from that of "local f = function" only in its last line.
		if s.LastLine() != 0 {
			slot, assign := c.declare(s.Names...), c.assignment([]ast.Expr{&ast.IdentExpr{Value: s.Names[0]}}, s.Exprs)
			return func(m *machine) flow { m.stack[m.base+slot] = nil; return assign(m) }
		}
		values, count := c.list(s.Exprs), len(s.Names)
		slot := c.declare(s.Names...)
		return func(m *machine) flow { m.bind(values(m), slot, count); return onward }
	case *ast.AssignStmt:
		return c.assignment(s.Lhs, s.Rhs)
	case *ast.FuncDefStmt:
		if s.Name.Func == nil {
			s.Name.Func = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: &ast.StringExpr{Value: s.Name.Method}}
			s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
		}
		return c.assignment([]ast.Expr{s.Name.Func}, []ast.Expr{s.Func})
	case *ast.FuncCallStmt:
		call := c.expression(s.Expr)
		return func(m *machine) flow { call(m); return onward }
	case *ast.DoBlockStmt:
		return c.block(s.Stmts)
	case *ast.IfStmt:
		condition, then, otherwise := c.expression(s.Condition), c.block(s.Then), c.block(s.Else)
		return func(m *machine) flow {
			if truthy(condition(m)) {
				return then(m)
			}
			return otherwise(m)
		}
	case *ast.WhileStmt, *ast.RepeatStmt, *ast.NumberForStmt, *ast.GenericForStmt:
		was, slot := c.inLoop, len(c.locals)
		c.inLoop = true
		loop := c.loop(s)
		c.inLoop = was
		c.forget(slot)
		return func(m *machine) flow {
			if next := loop(m); next != broke {
				return next
			}
			return onward
		}
	case *ast.BreakStmt:
		c.require(c.inLoop, "no loop to break")
		return func(*machine) flow { return broke }
	case *ast.ReturnStmt:
		if len(s.Exprs) == 1 {
			if call, ok := s.Exprs[0].(*ast.FuncCallExpr); ok && !call.AdjustRet {
				prepare := c.prepareCall(call)
				return func(m *machine) flow {
					if at := prepare(m); m.callee(at).native != nil {
						m.call(at) // its errors name this line
						return returned
					}
					return tailCall
				}
			}
		}
		values := c.list(s.Exprs)
		return func(m *machine) flow { values(m); return returned }
	}
	c.require(false, "Lua 5.1 has no goto")
	return nil
}

func (c *compiler) loop(s ast.Stmt) statement {
	line := s.Line()
	switch s := s.(type) {
	case *ast.WhileStmt:
		condition, body := c.expression(s.Condition), c.sequence(s.Stmts)
		steps := c.steps + 1
		return func(m *machine) (next flow) {
			for ; next == onward && truthy(condition(m)); m.step(steps) {
				next = body(m)
			}
			return next
		}
	case *ast.RepeatStmt:
		body, condition := c.sequence(s.Stmts), c.expression(s.Condition)
		steps := c.steps + 1
		return func(m *machine) (next flow) {
			for next = body(m); next == onward && !truthy(condition(m)); next = body(m) {
				m.step(steps)
			}
			return next
		}
	case *ast.NumberForStmt:
		if s.Step == nil {
			s.Step = &ast.NumberExpr{Value: "1"}
		}
		from, to, by := c.expression(s.Init), c.expression(s.Limit), c.expression(s.Step)
		slot, body := c.declare(s.Name), c.sequence(s.Stmts)
		return func(m *machine) (next flow) {
			a, b, c := from(m), to(m), by(m)
			i, ok1 := m.numberOf(a)
			limit, ok2 := m.numberOf(b)
			step, ok3 := m.numberOf(c)
			if !ok1 || !ok2 || !ok3 {
				m.fail("'for' needs numbers")
			}
			// Lua first takes a step back, which can round.
			for i = i - step + step; next == onward && (step > 0 && i <= limit || !(step > 0) && limit <= i); i += step {
				m.step(1)
				m.stack[m.base+slot] = box(i)
				next = body(m)
			}
			return next
		}
	}
	each := s.(*ast.GenericForStmt)
	values, count := c.list(each.Exprs), len(each.Names)
	slot, body := c.declare(each.Names...), c.sequence(each.Stmts)
	return func(m *machine) (next flow) {
		var state [3]value // the iterator and its arguments
		at := values(m)
		copy(state[:], m.stack[at:])
		for m.stack = m.stack[:at]; next == onward; next = body(m) {
			m.at(line)
			m.push(state[:]...)
			m.call(at)
			m.bind(at, slot, count)
			if state[2] = m.stack[m.base+slot]; state[2] == nil {
				break
			}
		}
		return next
	}
}

// assignment evaluates the tables and keys of the targets, and then the values. It assigns from
// right to left.
func (c *compiler) assignment(targets, sources []ast.Expr) statement {
	type target struct {
		set      func(*machine, value) // of a variable
		operands [2]expression         // the table and the key of a field
		late     [2]bool               // see compiler.local
	}
	all := make([]target, len(targets))
	c.require(len(all) <= localsMax, "an assignment may have at most %d targets", localsMax)
	c.steps, c.bytes = c.steps+len(all)-1, c.bytes+2*closureBytes*len(all)
	for i, e := range targets {
		field, ok := e.(*ast.AttrGetExpr)
		if !ok {
			all[i].set = c.setter(e.(*ast.IdentExpr).Value)
			continue
		}
		for j, operand := range []ast.Expr{field.Object, field.Key} {
			v := c.local(operand)
			all[i].operands[j] = c.expression(operand)
			all[i].late[j] = v != nil && !slices.ContainsFunc(targets[i:], func(e ast.Expr) bool { return c.local(e) == v })
		}
	}
	if set := all[0].set; set != nil && len(all) == 1 && len(sources) == 1 {
		source := c.expression(sources[0])
		return func(m *machine) flow { set(m, source(m)); return onward }
	}
	values := c.list(sources)
	return func(m *machine) flow {
		bottom := len(m.stack)
		for i := range all {
			if t := &all[i]; t.set == nil {
				m.push(t.operands[0](m), t.operands[1](m))
			}
		}
		at := values(m)
		m.adjust(at + len(all))
		for i, operands := len(all)-1, at; i >= 0; i-- {
			t := &all[i]
			if t.set != nil {
				t.set(m, m.stack[at+i])
				continue
			}
			operands -= 2
			for j, late := range t.late {
				if late {
					m.stack[operands+j] = t.operands[j](m)
				}
			}
			m.assign(m.stack[operands], m.stack[operands+1], m.stack[at+i])
		}
		m.stack = m.stack[:bottom]
		return onward
	}
}

func (c *compiler) setter(name string) func(*machine, value) {
	v := c.visible[name]
	if v == nil {
		return func(m *machine, _ value) { m.checkWritable(m.globals) }
	}
	if v.owner != c.scope {
		index := c.upvalue(v)
		return func(m *machine, to value) { m.upvalues[index].value = to }
	}
	slot := v.slot
	return func(m *machine, to value) {
		if shared, ok := m.stack[m.base+slot].(*cell); ok {
			shared.value = to
		} else {
			m.stack[m.base+slot] = to
		}
	}
}
