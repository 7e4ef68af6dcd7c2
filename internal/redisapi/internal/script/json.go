package script

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
)

// JSON here is that of lua-cjson: strings are bytes, and numbers are whatever strtod reads.

func (m *machine) openJSON() *table {
	return m.module("cjson", natives{
		"encode": func(m *machine) {
			m.require(len(m.args) == 1, 1, "expected 1 argument")
			var out strings.Builder
			m.encode(&out, m.arg(1), 0)
			m.push(out.String())
		},
		"decode": func(m *machine) {
			m.require(len(m.args) == 1, 1, "expected 1 argument")
			m.spendText(4 * len(m.text(1)))
			d := decoder{m, cString(m.text(1))}
			d.expect(len(d.rest) > 1 || len(m.text(1)) < 2)
			m.push(d.value(0))
			d.expect(strings.Trim(d.rest, jsonSpaces) == "")
		},
	}, map[string]value{"null": null{}, "_NAME": "cjson", "_VERSION": "2.1.0"}, "decode_array_with_array_mt decode_invalid_numbers decode_max_depth encode_invalid_numbers "+
		"encode_keep_buffer encode_max_depth encode_number_precision encode_sparse_array new")
}

const (
	jsonSpaces = " \t\r\n"
	// After a backslash, each of escapeLetters stands for one of escapedBytes.
	escapeLetters, escapedBytes = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
)

var jsonEscaper = func() *strings.Replacer {
	var pairs []string
	for c := range rune(128) {
		if i := strings.IndexRune(escapedBytes, c); i >= 0 {
			pairs = append(pairs, string(c), `\`+escapeLetters[i:i+1])
		} else if c < ' ' || c == 0x7f {
			pairs = append(pairs, string(c), fmt.Sprintf(`\u%04x`, c))
		}
	}
	return strings.NewReplacer(pairs...)
}()

func (m *machine) encode(out *strings.Builder, v value, depth int) {
	m.spend(2, valueBytes)
	switch v := v.(type) {
	case nil, null:
		out.WriteString("null")
	case bool:
		out.WriteString(strconv.FormatBool(v))
	case float64:
		m.require(!math.IsInf(v, 0) && !math.IsNaN(v), 1, "cannot serialise NaN or Inf")
		text, _ := m.textOf(v)
		out.WriteString(text)
	case string:
		m.step(len(v) / 8)
		m.write(out, `"`+jsonEscaper.Replace(v)+`"`)
	case *table:
		m.checkDepth(depth)
		m.encodeTable(out, v, depth+1)
	default:
		m.require(false, 1, "cannot serialise a function")
	}
}

// encodeTable writes an array if all keys are positive integers, and otherwise an object.
func (m *machine) encodeTable(out *strings.Builder, t *table, depth int) {
	last, count := 0.0, 0.0
	for key, _ := m.next(t, nil); key != nil; key, _ = m.next(t, key) {
		n, _ := key.(float64)
		if n < 1 || n != math.Floor(n) {
			last = 0
			break
		}
		last, count = max(last, n), count+1
	}
	if last > math.MaxInt32 {
		m.refuse("JSON for an array with an index above 2^31")
	}
	m.require(last <= max(10, 2*count), 1, "cannot serialise an excessively sparse array")
	if last > 0 {
		for i, before := 1, "["; i <= int(last); i, before = i+1, "," {
			out.WriteString(before)
			m.encode(out, m.element(t, i), depth)
		}
		out.WriteByte(']')
		return
	}
	out.WriteByte('{')
	before := ""
	for key, v := m.next(t, nil); key != nil; key, v = m.next(t, key) {
		name, ok := m.textOf(key)
		n, _ := key.(float64)
		m.require(ok && !math.IsInf(n, 0), 1, "a key must be a finite number or a string")
		out.WriteString(before)
		m.encode(out, name, depth)
		out.WriteByte(':')
		m.encode(out, v, depth)
		before = ","
	}
	out.WriteByte('}')
}

type decoder struct {
	*machine
	rest string
}

func (d *decoder) expect(ok bool) { d.require(ok, 1, "the text is not JSON") }

// skip reads a token if it is next.
func (d *decoder) skip(token string) (found bool) {
	d.rest, found = strings.CutPrefix(strings.TrimLeft(d.rest, jsonSpaces), token)
	return found
}

func (d *decoder) value(depth int) value {
	d.spend(4, valueBytes)
	switch {
	case d.skip(`"`):
		return d.quoted()
	case d.skip("["):
		return d.container("]", depth)
	case d.skip("{"):
		return d.container("}", depth)
	case d.skip("true"):
		return true
	case d.skip("false"):
		return false
	case d.skip("null"):
		return null{}
	}
	end := 0
	for end < len(d.rest) && d.rest[end] > ' ' && d.rest[end] != ',' && d.rest[end] != ']' && d.rest[end] != '}' {
		end++
	}
	n, ok := d.numberOf(d.rest[:end])
	d.expect(ok && d.rest[0] != '.')
	d.rest = d.rest[end:]
	return n
}

func (d *decoder) container(end string, depth int) *table {
	d.checkDepth(depth)
	t := d.newTable(0, 0)
	for i := 1.0; !d.skip(end); i++ {
		d.expect(i == 1 || d.skip(","))
		key := value(i)
		if end == "}" {
			d.expect(d.skip(`"`))
			key = d.quoted()
			d.expect(d.skip(":"))
		}
		d.set(t, key, d.value(depth+1))
	}
	return t
}

// quoted reads the rest of a string.
func (d *decoder) quoted() string {
	unit := func() rune {
		d.expect(len(d.rest) >= 6 && d.rest[:2] == `\u`)
		n, err := strconv.ParseUint(d.rest[2:6], 16, 16)
		d.expect(err == nil)
		d.rest = d.rest[6:]
		return rune(n)
	}
	for text := []byte(nil); ; d.step(1) {
		at := strings.IndexAny(d.rest, `"\`)
		d.expect(at >= 0)
		if text, d.rest = append(text, d.rest[:at]...), d.rest[at:]; d.skip(`"`) {
			return string(text)
		}
		d.expect(len(d.rest) > 1)
		if i := strings.IndexByte(escapeLetters, d.rest[1]); i >= 0 {
			text, d.rest = append(text, escapedBytes[i]), d.rest[2:]
			continue
		}
		r := unit()
		if utf16.IsSurrogate(r) {
			r = utf16.DecodeRune(r, unit())
			d.expect(r > 0xFFFF)
		}
		text = append(text, string(r)...)
	}
}
