package script

import "strings"

const capturesMax = 32

// matcher matches a pattern of Lua 5.1 by backtracking. Each attempt counts as a step.
type matcher struct {
	*machine
	subject, pattern string
	anchored         bool
	captures         []capture
	depth            int
}

type capture struct {
	start, end int // end is captureOpen or capturePosition, if it is negative
}

const (
	captureOpen     = -1
	capturePosition = -2
)

// pattern returns the second argument. In Lua 5.1, a pattern ends at a zero byte.
func (m *machine) pattern() string {
	m.step(2 + len(m.text(2))/bytesPerStep)
	return cString(m.text(2))
}

// newMatcher reads the first two arguments.
func (m *machine) newMatcher() *matcher {
	pattern, anchored := strings.CutPrefix(m.pattern(), "^")
	return &matcher{machine: m, subject: m.text(1), pattern: pattern, anchored: anchored}
}

// search returns the first match that begins at from or later. end is -1 if there is none.
func (x *matcher) search(from int) (start, end int) {
	for start = from; start <= len(x.subject); start++ {
		x.captures = x.captures[:0]
		if end = x.matchAt(start, x.pattern); end >= 0 || x.anchored {
			return start, end
		}
	}
	return 0, -1
}

// searchPlain returns where a text begins, at from or later, or -1. It counts each comparison, because
// the work of strings.Index can be the product of both lengths.
func (x *matcher) searchPlain(from int, wanted string) int {
	for head := wanted[:min(len(wanted), bytesPerStep)]; ; from++ {
		skipped := strings.Index(x.subject[from:], head)
		if skipped < 0 {
			x.step((len(x.subject) - from) / 8)
			return -1
		}
		from += skipped
		if x.step(1 + skipped/8 + len(wanted)/comparedPerStep); strings.HasPrefix(x.subject[from:], wanted) {
			return from
		}
	}
}

// matchAt returns where a match of p ends that begins at the given position, or -1.
func (x *matcher) matchAt(at int, p string) int {
	if x.depth++; x.depth > callDepthMax {
		x.stop(errStack)
	}
	defer func() { x.depth-- }()
	for ; at >= 0; x.step(1) {
		switch {
		case p == "":
			return at
		case p == "$":
			if at < len(x.subject) {
				return -1
			}
			return at
		case p[0] == '(' || p[0] == ')':
			return x.matchCapture(at, p)
		case len(p) > 1 && p[0] == '%' && strings.IndexByte("bf0123456789", p[1]) >= 0:
			at, p = x.matchSpecial(at, p[1], p[2:])
			continue
		}
		class := x.classOf(p)
		p = p[len(class):]
		if p != "" && strings.IndexByte("?*+-", p[0]) >= 0 {
			return x.matchRepeated(at, class, p[0], p[1:])
		}
		if !x.has(at, class) {
			return -1
		}
		at++
	}
	return -1
}

// matchRepeated matches a class with a quantifier, and then the rest of the pattern.
func (x *matcher) matchRepeated(at int, class string, quantifier byte, rest string) int {
	if quantifier == '-' {
		for ; ; at++ {
			if end := x.matchAt(at, rest); end >= 0 || !x.has(at, class) {
				return end
			}
		}
	}
	last := at
	for (quantifier != '?' || last == at) && x.has(last, class) {
		last++
	}
	if quantifier == '+' {
		at++
	}
	for ; last >= at; last-- {
		if end := x.matchAt(last, rest); end >= 0 {
			return end
		}
	}
	return -1
}

// matchCapture matches a pattern that begins with a parenthesis.
func (x *matcher) matchCapture(at int, p string) int {
	if p[0] == '(' {
		count := len(x.captures)
		if count == capturesMax {
			x.fail("too many captures")
		}
		opened, rest := capture{at, captureOpen}, p[1:]
		if strings.HasPrefix(rest, ")") {
			opened.end, rest = capturePosition, rest[1:]
		}
		x.captures = append(x.captures, opened)
		end := x.matchAt(at, rest)
		if end < 0 {
			x.captures = x.captures[:count]
		}
		return end
	}
	for i := len(x.captures) - 1; i >= 0; i-- {
		if x.captures[i].end == captureOpen {
			x.captures[i].end = at
			end := x.matchAt(at, p[1:])
			if end < 0 {
				x.captures[i].end = captureOpen
			}
			return end
		}
	}
	x.fail("invalid pattern capture")
	return -1
}

// matchSpecial matches %b, %f or a reference to a capture. It returns the position after the match,
// or -1, and the rest of the pattern.
func (x *matcher) matchSpecial(at int, kind byte, p string) (int, string) {
	switch {
	case kind == 'b' && len(p) >= 2:
		for open, i := 0, at; i < len(x.subject) && x.subject[at] == p[0]; i++ {
			x.step(1)
			if c := x.subject[i]; c == p[1] && i > at {
				open--
			} else if c == p[0] {
				open++
			}
			if open == 0 {
				return i + 1, p[2:]
			}
		}
	case kind == 'f' && strings.HasPrefix(p, "["):
		class := x.classOf(p)
		var before, after byte
		if at > 0 {
			before = x.subject[at-1]
		}
		if at < len(x.subject) {
			after = x.subject[at]
		}
		if !inClass(before, class) && inClass(after, class) {
			return at, p[len(class):]
		}
	case kind > '0' && int(kind-'1') < len(x.captures) && x.captures[kind-'1'].end != captureOpen:
		c := x.captures[kind-'1']
		x.step(max(0, c.end-c.start) / bytesPerStep)
		if c.end != capturePosition && strings.HasPrefix(x.subject[at:], x.subject[c.start:c.end]) {
			return at + c.end - c.start, p
		}
	default:
		x.fail("malformed pattern after '%%%c'", kind)
	}
	return -1, ""
}

// classOf returns the beginning of p that stands for one byte.
func (x *matcher) classOf(p string) string {
	switch {
	case p[0] == '%' && len(p) > 1:
		return p[:2]
	case p[0] == '[':
		first := 1
		if strings.HasPrefix(p, "[^") {
			first++
		}
		for i := first; i < len(p); i++ {
			if p[i] == ']' && i > first {
				x.step(i / 8)
				return p[:i+1]
			}
			if p[i] == '%' {
				i++
			}
		}
	case p[0] != '%':
		return p[:1]
	}
	x.step(len(p) / 8)
	x.fail("malformed pattern")
	return ""
}

func (x *matcher) has(at int, class string) bool {
	x.step(1 + len(class)/8)
	return at < len(x.subject) && inClass(x.subject[at], class)
}

func inClass(c byte, class string) bool {
	switch class[0] {
	case '.':
		return true
	case '%':
		return inNamedClass(c, class[1])
	case '[':
		set, negated := strings.CutPrefix(class[1:len(class)-1], "^")
		for set != "" {
			found, width := c == set[0], 1
			if set[0] == '%' && len(set) > 1 {
				found, width = inNamedClass(c, set[1]), 2
			} else if len(set) > 2 && set[1] == '-' {
				found, width = set[0] <= c && c <= set[2], 3
			}
			if found {
				return !negated
			}
			set = set[width:]
		}
		return negated
	}
	return c == class[0]
}

func inNamedClass(c, name byte) bool {
	lower, upper, digit := c-'a' < 26, c-'A' < 26, c-'0' < 10
	negated := name-'A' < 26
	switch name | 0x20 { // in lower case
	case 'a':
		return negated != (lower || upper)
	case 'c':
		return negated != (c < ' ' || c == 0x7f)
	case 'd':
		return negated != digit
	case 'l':
		return negated != lower
	case 'p':
		return negated != (c > ' ' && c < 0x7f && !lower && !upper && !digit)
	case 's':
		return negated != (c == ' ' || c-'\t' < 5)
	case 'u':
		return negated != upper
	case 'w':
		return negated != (lower || upper || digit)
	case 'x':
		return negated != (digit || c-'a' < 6 || c-'A' < 6)
	case 'z':
		return negated != (c == 0)
	}
	return c == name
}

// captured returns a capture of a match. Without captures, the first is the whole match.
func (x *matcher) captured(i, start, end int) value {
	x.spend(1, valueBytes)
	switch {
	case i == 0 && len(x.captures) == 0:
		return x.subject[start:end]
	case i >= len(x.captures) || x.captures[i].end == captureOpen:
		x.fail("invalid capture index, or unfinished capture")
	case x.captures[i].end == capturePosition:
		return float64(x.captures[i].start + 1)
	}
	return x.subject[x.captures[i].start:x.captures[i].end]
}

// pushCaptures pushes all captures, but at least some number of values.
func (x *matcher) pushCaptures(least, start, end int) {
	for i := range max(least, len(x.captures)) {
		x.push(x.captured(i, start, end))
	}
}

// from returns the offset that the third argument of find and match names.
func (x *matcher) from() int { return min(max(x.offset(3, x.subject, 1)-1, 0), len(x.subject)) }

func find(m *machine) {
	x := m.newMatcher()
	from := x.from()
	if truthy(m.arg(4)) || !x.anchored && !strings.ContainsAny(x.pattern, "^$*+?.([%-") {
		wanted := m.text(2)
		if at := x.searchPlain(from, wanted); at >= 0 {
			m.push(float64(at+1), float64(at+len(wanted)))
		} else {
			m.push(nil)
		}
	} else if start, end := x.search(from); end >= 0 {
		m.push(float64(start+1), float64(end))
		x.pushCaptures(0, start, end)
	} else {
		m.push(nil)
	}
}

func match(m *machine) {
	x := m.newMatcher()
	if start, end := x.search(x.from()); end >= 0 {
		x.pushCaptures(1, start, end)
	} else {
		m.push(nil)
	}
}

func gmatch(m *machine) {
	m.spend(2, 3*objectBytes)
	x, from := &matcher{machine: m, subject: m.text(1), pattern: m.pattern()}, 0
	m.push(&function{id: m.newID(), native: func(*machine) {
		if start, end := x.search(from); end >= 0 {
			from = max(end, start+1)
			x.pushCaptures(1, start, end)
		}
	}})
}

func gsub(m *machine) {
	x, kind := m.newMatcher(), typeOf(m.arg(3))
	m.requireType(kind == "string" || kind == "number" || kind == "table" || kind == "function", 3, "string/function/table")
	var out strings.Builder
	count, copied := 0, 0
	for from, limit := 0, m.integerOr(4, len(x.subject)+1); count < limit && (count == 0 || !x.anchored); count++ {
		start, end := x.search(from)
		if end < 0 {
			break
		}
		m.write(&out, x.subject[copied:start])
		x.replace(&out, start, end)
		copied, from = end, max(end, start+1)
	}
	m.write(&out, x.subject[copied:])
	m.push(out.String(), float64(count))
}

// replace writes what the third argument of gsub makes of a match.
func (x *matcher) replace(out *strings.Builder, start, end int) {
	write := func(v value) {
		text, ok := x.textOf(v)
		if !truthy(v) {
			text = x.subject[start:end]
		} else if !ok {
			x.fail("invalid replacement value (a %s)", typeOf(v))
		}
		x.step(1)
		x.write(out, text)
	}
	switch with := x.arg(3).(type) {
	case *table:
		write(x.index(with, x.captured(0, start, end)))
	case *function:
		at := len(x.stack)
		x.push(with)
		x.pushCaptures(1, start, end)
		x.call(at)
		write(x.pop(at))
	default:
		for rest := x.text(3); rest != ""; rest = rest[min(1, len(rest)):] {
			plain, after, found := strings.Cut(rest, "%")
			write(plain)
			switch rest = after; {
			case !found:
			case rest == "":
				write("\x00") // Lua reads the end of its string
			case rest[0] == '0':
				write(nil)
			case rest[0]-'1' >= 9:
				write(rest[:1])
			default:
				write(x.captured(int(rest[0]-'1'), start, end))
			}
		}
	}
}
