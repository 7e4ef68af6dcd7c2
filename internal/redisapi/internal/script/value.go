package script

import (
	"math"
	"strconv"
	"strings"
)

// value is a value of Lua: nil, bool, float64, string, *table, *function or null.
type value = any

// null is cjson.null.
type null struct{}

// function is either native, or a closure of Lua.
type function struct {
	native   func(*machine) // reads m.args, and pushes its results
	code     *code
	upvalues []*cell
	id       uint32 // stands for the address
}

func typeOf(v value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *table:
		return "table"
	case *function:
		return "function"
	}
	return "userdata"
}

func truthy(v value) bool {
	b, isBool := v.(bool)
	return b || !isBool && v != nil
}

// textOf returns a string, or a number as Lua formats it.
func (m *machine) textOf(v value) (text string, ok bool) {
	n, ok := v.(float64)
	if !ok {
		text, ok = v.(string)
		return text, ok
	}
	if m.spend(2, valueBytes); n != 0 && math.Abs(n) < 1e14 && n == math.Trunc(n) {
		return strconv.FormatInt(int64(n), 10), true
	}
	return formatFloat(n, 'g', 14), true
}

// formatFloat formats as printf of C does.
func formatFloat(n float64, verb byte, precision int) string {
	text := "inf"
	if math.IsNaN(n) {
		text = "nan"
	} else if !math.IsInf(n, 0) {
		return strconv.FormatFloat(n, verb, precision, 64)
	}
	if math.Signbit(n) {
		return "-" + text
	}
	return text
}

// numberOf returns a number, or the number in a string.
func (m *machine) numberOf(v value) (n float64, ok bool) {
	text, ok := v.(string)
	if !ok {
		n, ok = v.(float64)
		return n, ok
	}
	if m.step(1 + len(text)/4); len(text) > 20 || len(text) > 4 && strings.ContainsAny(text, "eE") {
		m.step(slowNumberSteps)
	}
	return parseNumber(text)
}

const spaces = " \t\n\v\f\r"

// cString returns what C sees of a text.
func cString(text string) string {
	text, _, _ = strings.Cut(text, "\x00")
	return text
}

// parseNumber accepts what strtod of C reads completely.
func parseNumber(text string) (float64, bool) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(n) {
		text = strings.ToLower(strings.Trim(cString(text), spaces))
		if text == "nan" || text == "+nan" {
			return -invalid, true
		} else if text == "-nan" {
			return invalid, true
		}
		if strings.Contains(text, "0x") && !strings.Contains(text, "p") {
			text += "p0"
		}
		n, err = strconv.ParseFloat(text, 64)
	}
	return n, (err == nil || math.IsInf(n, 0)) && !strings.Contains(text, "_")
}

// truncate converts as C does on x86. Go's result beyond the range depends on the processor.
func truncate(n float64) int64 {
	if n >= -(1<<63) && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

func (m *machine) metatable(v value) *table {
	switch v := v.(type) {
	case *table:
		return v.meta
	case string:
		return m.stringMeta
	}
	return nil
}

// handler returns a metamethod of a value, or nil.
func (m *machine) handler(v value, event string) value {
	if meta := m.metatable(v); meta != nil {
		m.step(1)
		return m.get(meta, event)
	}
	return nil
}

// handlersMax limits a chain of tables in __index or __newindex.
const handlersMax = 100

// index is object[key].
func (m *machine) index(object, key value) value {
	for range handlersMax {
		t, isTable := object.(*table)
		if isTable {
			if v := m.get(t, key); v != nil {
				return v
			}
		}
		handler := m.handler(object, "__index")
		if handler == nil && !isTable {
			m.fail("attempt to index a %s value", typeOf(object))
		} else if handler == nil {
			return nil
		} else if _, ok := handler.(*function); ok {
			return m.apply(handler, object, key)
		}
		object = handler
	}
	m.fail("loop in gettable")
	return nil
}

// assign is object[key] = v.
func (m *machine) assign(object, key, v value) {
	for range handlersMax {
		t, ok := object.(*table)
		if !ok {
			m.fail("attempt to index a %s value", typeOf(object))
		}
		place, handler := m.place(t, key), m.handler(t, "__newindex")
		if handler == nil || *place != nil {
			*place = v
			return
		}
		if _, ok := handler.(*function); ok {
			m.apply(handler, t, key, v)
			return
		}
		object = handler
	}
	m.fail("loop in settable")
}

// arithmetic has the operators on numbers. "neg" is the unary minus.
var arithmetic = map[string]operator{
	"+":   {"__add", func(a, b float64) float64 { return a + b }, 0},
	"-":   {"__sub", func(a, b float64) float64 { return a - b }, 0},
	"*":   {"__mul", func(a, b float64) float64 { return a * b }, 0},
	"/":   {"__div", func(a, b float64) float64 { return a / b }, 0},
	"%":   {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }, 0},
	"^":   {"__pow", pow, mathSteps},
	"neg": {"__unm", func(a, _ float64) float64 { return -a }, 0},
}

type operator struct {
	event   string
	compute func(a, b float64) float64
	steps   int // beyond those of any operator
}

// smallNumbers spare the allocation that a number needs to become a value.
var smallNumbers = func() (all [1024]value) {
	for i := range all {
		all[i] = float64(i)
	}
	return all
}()

func box(n float64) value {
	if i := uint(n) % 1024; math.Float64bits(float64(i)) == math.Float64bits(n) {
		return smallNumbers[i]
	}
	return n
}

func (o *operator) apply(m *machine, a, b value) value {
	if x, ok := a.(float64); ok {
		if y, ok := b.(float64); ok {
			return box(o.compute(x, y))
		}
	}
	if x, ok := m.numberOf(a); ok {
		if y, ok := m.numberOf(b); ok {
			return o.compute(x, y)
		}
		return m.delegate(o.event, a, b, "perform arithmetic on", b)
	}
	return m.delegate(o.event, a, b, "perform arithmetic on", a)
}

func (m *machine) concat(a, b value) value {
	left, ok := m.textOf(a)
	if !ok {
		return m.delegate("__concat", a, b, "concatenate", a)
	}
	right, ok := m.textOf(b)
	if !ok {
		return m.delegate("__concat", a, b, "concatenate", b)
	}
	m.spendText(len(left) + len(right))
	return left + right
}

// delegate calls the metamethod of either operand, or blames one of them.
func (m *machine) delegate(event string, a, b value, action string, blamed value) value {
	for _, operand := range []value{a, b} {
		if handler := m.handler(operand, event); handler != nil {
			return m.apply(handler, a, b)
		}
	}
	m.fail("attempt to %s a %s value", action, typeOf(blamed))
	return nil
}

// same is rawequal.
func (m *machine) same(a, b value) bool {
	if x, ok := a.(string); ok {
		y, ok := b.(string)
		m.step(min(len(x), len(y)) / comparedPerStep)
		return ok && x == y
	}
	return a == b
}

// compare calls a metamethod that both operands have. ok is false if there is none.
func (m *machine) compare(event string, a, b value) (result, ok bool) {
	handler := m.handler(a, event)
	ok = handler != nil && typeOf(a) == typeOf(b) && m.same(handler, m.handler(b, event))
	return ok && truthy(m.apply(handler, a, b)), ok
}

func (m *machine) equal(a, b value) bool {
	if t, ok := a.(*table); !ok || t == b {
		return m.same(a, b)
	}
	result, _ := m.compare("__eq", a, b)
	return result
}

// less is a < b, or a <= b.
func (m *machine) less(a, b value, orEqual bool) bool {
	switch x := a.(type) {
	case float64:
		if y, ok := b.(float64); ok {
			return x < y || orEqual && x == y
		}
	case string:
		if y, ok := b.(string); ok {
			m.step(min(len(x), len(y)) / comparedPerStep)
			order := strings.Compare(x, y)
			return order < 0 || orEqual && order == 0
		}
	}
	x, y := a, b
	if orEqual {
		if result, ok := m.compare("__le", a, b); ok {
			return result
		}
		x, y = b, a
	}
	result, ok := m.compare("__lt", x, y)
	if !ok {
		m.fail("attempt to compare %s with %s", typeOf(a), typeOf(b))
	}
	return result != orEqual
}
