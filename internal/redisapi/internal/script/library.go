package script

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

type (
	native  = func(*machine)
	natives = map[string]native
)

// missingGlobals exist in Redis.
var missingGlobals = strings.Fields("cmsgpack collectgarbage coroutine gcinfo load loadstring os struct")

// openLibrary creates the tables that scripts see.
func (m *machine) openLibrary() {
	next := &function{native: func(m *machine) {
		if key, v := m.next(m.table(1), m.arg(2)); key == nil {
			m.push(nil)
		} else {
			m.push(key, v)
		}
	}}
	nextOfPairs, nextElement := new(*next), &function{native: func(m *machine) {
		if i := m.integer(2) + 1; m.element(m.table(1), i) != nil {
			m.push(float64(i), m.element(m.table(1), i))
		}
	}}
	texts := m.openString()
	m.stringMeta = m.module("", nil, map[string]value{"__index": texts}, "")
	m.globals = m.module("", natives{
		"assert": assert, "error": raise, "pcall": pcall, "xpcall": xpcall, "select": selectArguments, "unpack": unpack,
		"tonumber": tonumber, "getmetatable": getmetatable, "setmetatable": setmetatable,
		"tostring": func(m *machine) { m.push(m.tostring(m.given(1))) },
		"type":     func(m *machine) { m.push(typeOf(m.given(1))) },
		"pairs":    func(m *machine) { m.push(nextOfPairs, m.table(1), nil) },
		"ipairs":   func(m *machine) { m.push(nextElement, m.table(1), 0.0) },
		"rawequal": func(m *machine) { m.push(m.same(m.given(1), m.given(2))) },
		"rawget":   func(m *machine) { m.push(m.get(m.table(1), m.given(2))) },
		"rawset":   func(m *machine) { m.set(m.table(1), m.given(2), m.given(3)); m.push(m.arg(1)) },
	}, map[string]value{
		"_G": true, "KEYS": true, "ARGV": true, "_VERSION": "Lua 5.1", "next": next,
		"string": texts, "math": m.openMath(), "bit": m.openBit(), "redis": m.openRedis(), "cjson": m.openJSON(),
		"table": m.module("table", natives{
			"concat": join, "insert": insert, "remove": remove, "maxn": maxn, "sort": sort,
			"getn": func(m *machine) { m.push(float64(m.length(m.table(1)))) },
		}, nil, "foreach foreachi setn"),
	}, "")
	*m.find(m.globals, "_G"), m.keys, m.argv = m.globals, m.find(m.globals, "KEYS"), m.find(m.globals, "ARGV")
	m.globals.meta = m.module("", natives{"__index": func(m *machine) {
		if slices.Contains(missingGlobals, m.text(2)) {
			m.refuse(m.text(2))
		}
		m.fail("Script attempted to access nonexistent global variable '%.100s'", m.text(2))
	}}, nil, "")
}

// module returns a read-only table. Its missing functions exist in Redis, and end the script here.
func (m *machine) module(name string, functions natives, values map[string]value, missing string) *table {
	t := m.newTable(0, 2*(len(functions)+len(values)))
	for field := range strings.FieldsSeq(missing) {
		m.set(t, field, &function{native: func(m *machine) { m.refuse(name + "." + field) }, id: m.newID()})
	}
	for _, field := range slices.Sorted(maps.Keys(functions)) { // collisions count as steps
		m.set(t, field, &function{native: functions[field], id: m.newID()})
	}
	for _, field := range slices.Sorted(maps.Keys(values)) {
		m.set(t, field, values[field])
	}
	t.readOnly = true
	return t
}

// The arguments of a native function, from 1 on.

func (m *machine) arg(i int) value {
	if i > len(m.args) {
		return nil
	}
	return m.args[i-1]
}

func (m *machine) require(ok bool, i int, otherwise string) {
	if !ok {
		m.fail("bad argument #%d (%s)", i, otherwise)
	}
}

func (m *machine) requireType(ok bool, i int, expected string) {
	if !ok {
		m.require(false, i, expected+" expected, got "+typeOf(m.arg(i)))
	}
}

func (m *machine) given(i int) value {
	m.require(i <= len(m.args), i, "value expected")
	return m.args[i-1]
}

func (m *machine) table(i int) *table {
	t, ok := m.arg(i).(*table)
	m.requireType(ok, i, "table")
	return t
}

func (m *machine) text(i int) string {
	text, ok := m.textOf(m.arg(i))
	m.requireType(ok, i, "string")
	return text
}

func (m *machine) number(i int) float64 {
	n, ok := m.numberOf(m.arg(i))
	m.requireType(ok, i, "number")
	return n
}

// integer converts an argument to an int of C.
func (m *machine) integer(i int) int { return int(int32(truncate(m.number(i)))) }

func (m *machine) integerOr(i, otherwise int) int {
	if m.arg(i) == nil {
		return otherwise
	}
	return m.integer(i)
}

// The base library.

func assert(m *machine) {
	if truthy(m.given(1)) {
		m.push(m.args...)
	} else if m.arg(2) == nil {
		m.fail("assertion failed!")
	} else {
		m.fail("%s", cString(m.text(2)))
	}
}

func raise(m *machine) {
	v, level := m.arg(1), m.integerOr(2, 1)
	if text, ok := m.textOf(v); ok && level > 0 {
		v = m.concat(m.where(level), text)
	}
	panic(&raised{v})
}

// pcall is that of Redis: of a table with the field err, such as a command raises, it returns the text.
func pcall(m *machine) {
	at := len(m.stack)
	m.push(true, m.arg(1))
	m.push(m.args[min(1, len(m.args)):]...)
	m.given(1)
	if failure := m.try(at + 1); failure != nil {
		m.stack[at] = false
		m.push(failure.value)
		if t, ok := failure.value.(*table); ok {
			text := m.index(t, "err")
			if _, ok := m.textOf(text); ok {
				m.pop(at + 1)
			}
			m.push(text)
		}
	}
}

func xpcall(m *machine) {
	at, handler := len(m.stack), m.given(2)
	m.push(true, m.arg(1))
	failure := m.try(at + 1)
	if failure == nil {
		return
	}
	m.stack[at] = false
	if _, ok := handler.(*function); !ok {
		m.push("error in error handling")
		return
	}
	for tries := 0; failure != nil; tries++ { // the handler gets its own errors, too
		if tries == callDepthMax/2 {
			m.stop(errStack)
		}
		m.push(handler, failure.value)
		failure = m.try(at + 1)
	}
	m.adjust(at + 2)
}

func selectArguments(m *machine) {
	if text, ok := m.arg(1).(string); ok && strings.HasPrefix(text, "#") {
		m.push(float64(len(m.args) - 1))
		return
	}
	i := m.integer(1)
	if i < 0 {
		i += len(m.args)
	}
	m.require(i >= 1, 1, "index out of range")
	m.push(m.args[min(i, len(m.args)):]...)
}

func unpack(m *machine) {
	t := m.table(1)
	first, last := m.integerOr(2, 1), m.integerOr(3, m.length(t))
	if last-first+1+len(m.args) > resultsMax {
		m.fail("too many results to unpack")
	}
	for i := first; i <= last; i++ {
		m.push(m.element(t, i))
	}
}

func getmetatable(m *machine) {
	if meta := m.metatable(m.given(1)); meta == nil {
		m.push(nil)
	} else if substitute := m.get(meta, "__metatable"); substitute != nil {
		m.push(substitute)
	} else {
		m.push(meta)
	}
}

func setmetatable(m *machine) {
	t := m.table(1)
	meta, ok := m.given(2).(*table)
	m.requireType(ok || m.arg(2) == nil, 2, "nil or table")
	m.require(m.handler(t, "__metatable") == nil, 1, "cannot change a protected metatable")
	m.checkWritable(t)
	t.meta = meta
	m.push(t)
}

func (m *machine) tostring(v value) value {
	if handler := m.handler(v, "__tostring"); handler != nil {
		return m.apply(handler, v)
	}
	if text, ok := m.textOf(v); ok {
		return text
	}
	m.spend(4, objectBytes)
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case *table:
		return fmt.Sprintf("table: 0x%012x", v.id)
	case *function:
		return fmt.Sprintf("function: 0x%012x", v.id)
	case null:
		return "userdata: (nil)"
	}
	return "nil"
}

func tonumber(m *machine) {
	base := m.integerOr(2, 10)
	if base == 10 {
		if n, ok := m.numberOf(m.given(1)); ok {
			m.push(n)
		} else {
			m.push(nil)
		}
		return
	}
	m.step(2 + len(m.text(1))/4)
	m.require(base >= 2 && base <= 36, 2, "base out of range")
	text, negative := strings.CutPrefix(strings.Trim(cString(m.text(1)), spaces), "-") // as strtoul of C
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	if base == 16 && len(text) > 2 && strings.EqualFold(text[:2], "0x") {
		text = text[2:]
	}
	digits := "0123456789abcdefghijklmnopqrstuvwxyz"[:base]
	if n, err := strconv.ParseUint(text, base, 64); text == "" || strings.Trim(text, digits+strings.ToUpper(digits)) != "" {
		m.push(nil)
	} else if negative && err == nil {
		m.push(float64(-n))
	} else {
		m.push(float64(n))
	}
}

// The table "table".

func insert(m *machine) {
	t := m.table(1)
	end := m.length(t) + 1
	at := end
	if len(m.args) != 2 {
		m.require(len(m.args) == 3, len(m.args), "wrong number of arguments to 'insert'")
		at = m.integer(2)
	}
	if at >= 1 && at < end && end <= len(t.array) {
		m.step((end - at) / valuesPerStep / 4)
		copy(t.array[at:end], t.array[at-1:])
		end = at
	}
	for i := end; i > at; i-- {
		m.set(t, float64(i), m.element(t, i-1))
	}
	m.set(t, float64(at), m.args[len(m.args)-1])
}

func remove(m *machine) {
	t := m.table(1)
	end := m.length(t)
	at := m.integerOr(2, end)
	if at < 1 || at > end {
		return
	}
	if m.push(m.element(t, at)); end <= len(t.array) {
		m.step((end - at) / valuesPerStep / 4)
		at += copy(t.array[at-1:], t.array[at:end])
	}
	for ; at < end; at++ {
		m.set(t, float64(at), m.element(t, at+1))
	}
	m.set(t, float64(end), nil)
}

func maxn(m *machine) {
	t, most := m.table(1), 0.0
	for key, _ := m.next(t, nil); key != nil; key, _ = m.next(t, key) {
		if n, ok := key.(float64); ok {
			most = math.Max(most, n)
		}
	}
	m.push(most)
}

func join(m *machine) {
	t, separator := m.table(1), ""
	if m.arg(2) != nil {
		separator = m.text(2)
	}
	var joined strings.Builder
	for i, last := m.integerOr(3, 1), m.integerOr(4, m.length(t)); i <= last; i++ {
		text, ok := m.textOf(m.element(t, i))
		if !ok {
			m.fail("invalid value (at index %d) in table for 'concat'", i)
		}
		if m.write(&joined, text); i < last {
			m.write(&joined, separator)
		}
	}
	m.push(joined.String())
}

// write counts and appends a part of a new string.
func (m *machine) write(to *strings.Builder, text string) {
	m.spend(len(text)/bytesPerStep, len(text))
	to.Grow(len(text)) // doubles, unlike an append
	to.WriteString(text)
}

func sort(m *machine) {
	t, order := m.table(1), m.arg(2)
	_, ok := order.(*function)
	m.requireType(ok || order == nil, 2, "function")
	m.quicksort(t, 1, m.length(t), func(a, b value) bool {
		if order == nil {
			return m.less(a, b, false)
		}
		return truthy(m.apply(order, a, b))
	})
}

// quicksort is Sedgewick's, with the median of three. It compares in the same order as Lua does, so
// equal elements end in the same places.
func (m *machine) quicksort(t *table, low, high int, less func(a, b value) bool) {
	swap := func(i, j int) {
		a, b := m.element(t, i), m.element(t, j)
		m.set(t, float64(i), b)
		m.set(t, float64(j), a)
	}
	order := func(i, j int) (swapped bool) {
		if swapped = less(m.element(t, j), m.element(t, i)); swapped {
			swap(i, j)
		}
		return swapped
	}
	for low < high {
		middle := (low + high) / 2
		if order(low, high); high-low > 1 && !order(low, middle) {
			order(middle, high)
		}
		if high-low <= 2 {
			return
		}
		pivot, i, j := m.element(t, middle), low, high-1
		for swap(middle, j); ; swap(i, j) {
			for i++; less(m.element(t, i), pivot); i++ {
				m.require(i <= high, 2, "invalid order function for sorting")
			}
			for j--; less(pivot, m.element(t, j)); j-- {
				m.require(j >= low, 2, "invalid order function for sorting")
			}
			if j < i {
				break
			}
		}
		if swap(high-1, i); i-low < high-i {
			m.quicksort(t, low, i-1, less)
			low = i + 1
		} else {
			m.quicksort(t, i+1, high, less)
			high = i - 1
		}
	}
}
