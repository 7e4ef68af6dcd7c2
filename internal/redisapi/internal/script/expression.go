package script

import (
	"math"
	"math/bits"

	"github.com/yuin/gopher-lua/ast"
)

// An expression returns one value, and leaves the stack as it was.
type expression func(*machine) value

// A pusher pushes any number of values, and returns the index of the first.
type pusher func(*machine) int

func constant(v value) expression { return func(*machine) value { return v } }

func (c *compiler) expression(e ast.Expr) expression {
	defer c.enter()()
	if n, ok := c.fold(e, 8); ok {
		if n == 0 { // Lua keeps one zero for each function, so the first would decide the sign of all
			c.require(c.zeroSign != -math.Copysign(1, n), "a function with both constants 0 and -0 is not supported; write 0")
			c.zeroSign = math.Copysign(1, n)
		}
		return constant(n)
	}
	switch e := e.(type) {
	case *ast.NilExpr:
		return constant(nil)
	case *ast.TrueExpr:
		return constant(true)
	case *ast.FalseExpr:
		return constant(false)
	case *ast.StringExpr:
		return constant(e.Value)
	case *ast.IdentExpr:
		return c.getter(e.Value)
	}
	c.steps++
	switch e := e.(type) {
	case *ast.AttrGetExpr:
		return c.binary(e.Object, e.Key, (*machine).index)
	case *ast.StringConcatOpExpr:
		left, right := c.expression(e.Lhs), c.expression(e.Rhs)
		return func(m *machine) value { return m.concat(left(m), right(m)) }
	case *ast.ArithmeticOpExpr:
		o := arithmetic[e.Operator]
		c.steps += o.steps
		return c.binary(e.Lhs, e.Rhs, o.apply)
	case *ast.UnaryMinusOpExpr:
		o, operand := arithmetic["neg"], c.expression(e.Expr)
		return func(m *machine) value { v := operand(m); return o.apply(m, v, v) }
	case *ast.RelationalOpExpr:
		return c.binary(e.Lhs, e.Rhs, relations[e.Operator])
	case *ast.LogicalOpExpr:
		left, right, decisive := c.expression(e.Lhs), c.expression(e.Rhs), e.Operator == "or"
		return func(m *machine) value {
			if v := left(m); truthy(v) == decisive {
				return v
			}
			return right(m)
		}
	case *ast.UnaryNotOpExpr:
		operand := c.expression(e.Expr)
		return func(m *machine) value { return !truthy(operand(m)) }
	case *ast.UnaryLenOpExpr:
		operand := c.expression(e.Expr)
		return func(m *machine) value {
			v := operand(m)
			if t, ok := v.(*table); ok {
				return float64(m.length(t))
			}
			text, ok := v.(string)
			if !ok {
				m.fail("attempt to get length of a %s value", typeOf(v))
			}
			return float64(len(text))
		}
	case *ast.TableExpr:
		return c.constructor(e.Fields)
	case *ast.FunctionExpr:
		return c.function(e)
	}
	if call, ok := e.(*ast.FuncCallExpr); ok {
		prepare := c.prepareCall(call)
		return func(m *machine) value { at := prepare(m); m.call(at); return m.pop(at) }
	}
	values := c.multiple(e)
	return func(m *machine) value { return m.pop(values(m)) }
}

var relations = map[string]func(m *machine, a, b value) value{
	"==": func(m *machine, a, b value) value { return m.equal(a, b) },
	"~=": func(m *machine, a, b value) value { return !m.equal(a, b) },
	"<":  func(m *machine, a, b value) value { return m.less(a, b, false) },
	"<=": func(m *machine, a, b value) value { return m.less(a, b, true) },
	">":  func(m *machine, a, b value) value { return m.less(b, a, false) },
	">=": func(m *machine, a, b value) value { return m.less(b, a, true) },
}

// fold returns the value of a number, or of arithmetic on numbers that Lua computes in advance.
func (c *compiler) fold(e ast.Expr, depth int) (float64, bool) {
	if depth == 0 {
		return 0, false
	}
	switch e := e.(type) {
	case *ast.NumberExpr:
		n, ok := parseNumber(e.Value)
		c.require(ok, "malformed number near '%s'", e.Value)
		return n, true
	case *ast.UnaryMinusOpExpr:
		n, ok := c.fold(e.Expr, depth-1)
		return -n, ok
	case *ast.ArithmeticOpExpr:
		if a, ok := c.fold(e.Lhs, depth-1); ok {
			if b, ok := c.fold(e.Rhs, depth-1); ok {
				n := arithmetic[e.Operator].compute(a, b)
				return n, !math.IsNaN(n) && (b != 0 || e.Operator != "/")
			}
		}
	}
	return 0, false
}

// local returns the variable that e names, if it belongs to this function. Lua reads such an operand
// late, when it applies the operator. So in a + f(), a change that f makes to a counts.
func (c *compiler) local(e ast.Expr) *variable {
	if logical, ok := e.(*ast.LogicalOpExpr); ok { // Lua reduces "true and a" to "a"
		switch logical.Lhs.(type) {
		case *ast.TrueExpr, *ast.StringExpr, *ast.NumberExpr:
			if logical.Operator == "and" {
				return c.local(logical.Rhs)
			}
		case *ast.FalseExpr, *ast.NilExpr:
			if logical.Operator == "or" {
				return c.local(logical.Rhs)
			}
		}
	}
	if name, ok := e.(*ast.IdentExpr); ok && c.visible[name.Value] != nil && c.visible[name.Value].owner == c.scope {
		return c.visible[name.Value]
	}
	return nil
}

func (c *compiler) binary(a, b ast.Expr, apply func(m *machine, a, b value) value) expression {
	left, right := c.expression(a), c.expression(b)
	if c.local(a) != nil {
		return func(m *machine) value { second := right(m); return apply(m, left(m), second) }
	}
	return func(m *machine) value { return apply(m, left(m), right(m)) }
}

func (c *compiler) getter(name string) expression {
	v := c.visible[name]
	if v == nil {
		key := value(name)
		c.steps++
		return func(m *machine) value { return m.index(m.globals, key) }
	}
	if v.owner != c.scope {
		index := c.upvalue(v)
		return func(m *machine) value { return m.upvalues[index].value }
	}
	slot := v.slot
	return func(m *machine) value {
		if shared, ok := m.stack[m.base+slot].(*cell); ok {
			return shared.value
		}
		return m.stack[m.base+slot]
	}
}

// isMultiple reports whether e gives all its values at the end of a list.
func isMultiple(e ast.Expr) bool {
	call, isCall := e.(*ast.FuncCallExpr)
	dots, isDots := e.(*ast.Comma3Expr)
	return isCall && !call.AdjustRet || isDots && !dots.AdjustRet
}

// multiple compiles a call or "...".
func (c *compiler) multiple(e ast.Expr) pusher {
	defer c.enter()()
	if call, ok := e.(*ast.FuncCallExpr); ok {
		prepare := c.prepareCall(call)
		return func(m *machine) int { at := prepare(m); m.call(at); return at }
	}
	c.require(c.hasDots, "cannot use '...' outside a vararg function")
	c.argTable = false
	return func(m *machine) int {
		m.step(len(m.args) / valuesPerStep)
		m.push(m.args...)
		return len(m.stack) - len(m.args)
	}
}

func (c *compiler) list(expressions []ast.Expr) pusher {
	var singles []expression
	var rest pusher
	c.steps, c.bytes = c.steps+len(expressions)/2, c.bytes+closureBytes+valueBytes*len(expressions)
	for i, e := range expressions {
		if i == len(expressions)-1 && isMultiple(e) {
			rest = c.multiple(e)
		} else {
			singles = append(singles, c.expression(e))
		}
	}
	return func(m *machine) int {
		at := len(m.stack)
		for _, single := range singles {
			v := single(m)
			m.stack = append(m.stack, v)
		}
		if rest != nil {
			rest(m)
		}
		return at
	}
}

// prepareCall pushes a function and its arguments.
func (c *compiler) prepareCall(e *ast.FuncCallExpr) pusher {
	var method value
	if e.Func == nil {
		e.Func, method = e.Receiver, e.Method
	}
	first, arguments, line := c.expression(e.Func), c.list(e.Args), e.Line()
	return func(m *machine) int {
		at := len(m.stack)
		if v := first(m); method == nil {
			m.push(v)
		} else {
			m.push(m.index(v, method), v)
		}
		arguments(m)
		m.at(line)
		return at
	}
}

func (c *compiler) function(e *ast.FunctionExpr) expression {
	outer, inner := c.scope, &scope{code: &code{parameters: len(e.ParList.Names), argTable: e.ParList.HasVargs}, hasDots: e.ParList.HasVargs}
	c.scope = inner
	if c.declare(e.ParList.Names...); inner.hasDots {
		c.declare("arg")
	}
	inner.body = c.sequence(e.Stmts)
	c.forget(0)
	c.scope = outer
	compiled, sources := inner.code, make([]int, len(inner.upvalues)) // a slot, or ^index of an upvalue
	c.bytes += closureBytes + valueBytes*len(sources)
	for i, v := range inner.upvalues {
		if sources[i] = v.slot; v.owner != outer {
			sources[i] = ^c.upvalue(v)
		}
	}
	return func(m *machine) value {
		m.spend(1+len(sources), objectBytes+2*valueBytes*len(sources))
		f := &function{code: compiled, upvalues: make([]*cell, len(sources)), id: m.newID()}
		for i, source := range sources {
			if source < 0 {
				f.upvalues[i] = m.upvalues[^source]
			} else if f.upvalues[i], _ = m.stack[m.base+source].(*cell); f.upvalues[i] == nil {
				f.upvalues[i] = &cell{m.stack[m.base+source]}
				m.stack[m.base+source] = f.upvalues[i]
			}
		}
		return f
	}
}

// constructor compiles {...}. As in Lua, the sizes are rounded up to four significant bits, and the
// elements without a key are stored in batches, after the keyed fields between them.
func (c *compiler) constructor(fields []*ast.Field) expression {
	const batch = 50
	var parts []pusher // each pushes elements, or a key and its value
	var keyed []bool
	elements, named := 0, 0
	for i, f := range fields {
		var part pusher
		switch {
		case f.Key != nil:
			named++
			pair := c.binary(f.Key, f.Value, func(m *machine, key, v value) value { m.push(key, v); return nil })
			part = func(m *machine) int { pair(m); return 0 }
		case i == len(fields)-1 && isMultiple(f.Value):
			part = c.multiple(f.Value)
		default:
			elements++
			single := c.expression(f.Value)
			part = func(m *machine) int { m.push(single(m)); return 0 }
		}
		parts, keyed = append(parts, part), append(keyed, f.Key != nil)
	}
	c.steps, c.bytes = c.steps+len(fields), c.bytes+closureBytes*(1+len(fields))
	round := func(n int) int { drop := max(0, bits.Len(uint(n))-4); return (n + 1<<drop - 1) >> drop << drop }
	elements, named = round(elements), round(named)
	return func(m *machine) value {
		t, at, stored := m.newTable(elements, named), len(m.stack), 0
		for i, part := range parts {
			if part(m); keyed[i] {
				top := len(m.stack) - 2
				m.set(t, m.stack[top], m.stack[top+1])
				m.stack = m.stack[:top]
			}
			if pending := len(m.stack) - at; pending == batch || pending > 0 && i == len(parts)-1 {
				if stored+pending > len(t.array) {
					m.resize(t, stored+pending, len(t.nodes))
				}
				stored += copy(t.array[stored:], m.stack[at:])
				m.stack = m.stack[:at]
			}
		}
		return t
	}
}
