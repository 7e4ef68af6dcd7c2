package script

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

func (m *machine) openString() *table {
	return m.module("string", natives{
		"find": find, "match": match, "gmatch": gmatch, "gfind": gmatch, "gsub": gsub, "format": format,
		"lower": mapCase('A', 'a'), "upper": mapCase('a', 'A'), "reverse": copying(slices.Reverse[[]byte]),
		"len": func(m *machine) { m.push(float64(len(m.text(1)))) },
		"sub": func(m *machine) {
			text := m.text(1)
			m.number(2)
			m.push(between(text, m.offset(2, text, 0), m.offset(3, text, len(text))))
		},
		"byte": func(m *machine) {
			text := m.text(1)
			first := m.offset(2, text, 1)
			text = between(text, first, m.offset(3, text, first))
			m.require(len(text)+len(m.args) <= resultsMax, 1, "string slice too long")
			m.step(len(text))
			for _, c := range []byte(text) {
				m.push(float64(c))
			}
		},
		"char": func(m *machine) {
			m.spend(len(m.args), len(m.args))
			text := make([]byte, len(m.args))
			for i := range text {
				text[i] = byte(m.integer(i + 1))
				m.require(int(text[i]) == m.integer(i+1), i+1, "invalid value")
			}
			m.push(string(text))
		},
		"rep": func(m *machine) {
			text, count := m.text(1), max(0, m.integer(2))
			m.spend(1, len(text)*count)
			m.push(strings.Repeat(text, count))
		},
	}, nil, "dump")
}

// offset returns an optional argument that is a position in a text. Negative ones count from the end.
func (m *machine) offset(i int, text string, otherwise int) int {
	if m.arg(i) == nil {
		return otherwise
	}
	at := int(truncate(m.number(i)))
	if at < 0 {
		at += len(text) + 1
	}
	return max(0, at)
}

func between(text string, first, last int) string {
	last = min(last, len(text))
	return text[min(max(first, 1)-1, last):last]
}

// copying returns a function that changes a copy of its argument.
func copying(change func([]byte)) native {
	return func(m *machine) {
		m.spendText(2 * len(m.text(1)))
		text := []byte(m.text(1))
		change(text)
		m.push(string(text))
	}
}

func mapCase(from, to byte) native {
	return copying(func(text []byte) {
		for i, c := range text {
			if c-from < 26 {
				text[i] = c - from + to
			}
		}
	})
}

// directive is one of string.format. Its precision is -1 if it has none.
type directive struct {
	flags            string
	width, precision int
	verb             byte
}

func (d *directive) has(flag byte) bool { return strings.IndexByte(d.flags, flag) >= 0 }

func format(m *machine) {
	var out strings.Builder
	rest := m.text(1)
	digits := func() (n int) { // at most two, as in Lua
		for i := 0; i < 2 && rest != "" && rest[0]-'0' < 10; i++ {
			n, rest = 10*n+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	for i := 2; ; {
		plain, after, found := strings.Cut(rest, "%")
		if m.write(&out, plain); !found {
			m.push(out.String())
			return
		}
		if m.step(4); strings.HasPrefix(after, "%") {
			m.write(&out, "%")
			rest = after[1:]
			continue
		}
		rest = after[len(after[:min(5, len(after))])-len(strings.TrimLeft(after[:min(5, len(after))], "-+ #0")):]
		d := directive{flags: after[:len(after)-len(rest)], precision: -1}
		m.require(!strings.HasPrefix(rest, "0"), 1, "repeated flags")
		if d.width = digits(); strings.HasPrefix(rest, ".") {
			rest = rest[1:]
			d.precision = digits()
		}
		m.require(rest != "" && strings.IndexByte("cdiouxXeEfgGqs", rest[0]) >= 0, 1, "invalid option to 'format'")
		d.verb, rest = rest[0], rest[1:]
		m.write(&out, m.formatArgument(i, &d))
		i++
	}
}

var quoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)

// formatArgument formats as sprintf of C does.
func (m *machine) formatArgument(i int, d *directive) string {
	var sign, text string
	zeros := d.has('0') && !d.has('-')
	switch d.verb {
	case 'q':
		m.step(len(m.text(i)) / 4)
		return `"` + quoter.Replace(m.text(i)) + `"`
	case 's':
		if text, zeros = m.text(i), false; d.precision >= 0 {
			text = text[:min(len(text), d.precision)]
		} else if len(text) >= 100 {
			return text
		}
		text = cString(text)
	case 'c':
		if text, zeros = "\x00", false; math.Abs(m.number(i)) < 1<<31 {
			text = string([]byte{byte(m.integer(i))})
		}
	case 'd', 'i', 'o', 'u', 'x', 'X':
		sign, text = d.integer(m.number(i))
		zeros = zeros && d.precision < 0
	default:
		n := m.number(i)
		_, exponent := math.Frexp(n)
		m.step(2*mathSteps + max(exponent, -exponent)/4 + max(0, d.precision))
		sign, text = d.sign(math.Signbit(n)), d.float(math.Abs(n))
		zeros = zeros && text[0] <= '9'
	}
	missing := max(0, d.width-len(sign)-len(text))
	switch {
	case zeros:
		return sign + strings.Repeat("0", missing) + text
	case d.has('-'):
		return cString(sign + text + strings.Repeat(" ", missing))
	}
	return cString(strings.Repeat(" ", missing) + sign + text)
}

func (d *directive) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case d.has('+'):
		return "+"
	case d.has(' '):
		return " "
	}
	return ""
}

func (d *directive) integer(number float64) (sign, digits string) {
	n := uint64(truncate(number))
	if d.verb == 'd' || d.verb == 'i' {
		if sign = d.sign(int64(n) < 0); int64(n) < 0 {
			n = -n
		}
	} else if number >= 1<<63 {
		n = uint64(truncate(number-(1<<63))) ^ 1<<63
	}
	verb := "d"
	if strings.IndexByte("oxX", d.verb) >= 0 {
		verb = string(d.verb)
	}
	digits = fmt.Sprintf("%.*"+verb, max(d.precision, -d.precision), n) // no precision is the same as 1
	if d.has('#') && verb == "o" && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	} else if d.has('#') && d.verb|0x20 == 'x' && n != 0 {
		sign = "0" + verb
	}
	return sign, digits
}

// float formats a number that is not negative.
func (d *directive) float(n float64) string {
	verb, precision := d.verb|0x20, d.precision
	if precision < 0 {
		precision = 6
	} else if verb == 'g' {
		precision = max(1, precision)
	}
	text := formatFloat(n, verb, precision)
	if d.has('#') && text[0] <= '9' { // keep the point, and for %g the zeros
		text = fmt.Sprintf("%#.*"+string(verb), precision, n)
	}
	if d.verb < 'a' {
		return strings.ToUpper(text)
	}
	return text
}
