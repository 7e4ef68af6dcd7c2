package counter

import "strings"

// A Pattern matches entire group IDs, with * as a wildcard for any text. Its elements are the
// literal pieces between the wildcards.
type Pattern []string

// ParsePattern returns the pattern for a text such as "room:*".
func ParsePattern(text string) Pattern { return strings.Split(text, "*") }

// With returns a copy of p with placeholder replaced by text. A * in text is matched literally.
func (p Pattern) With(placeholder, text string) Pattern {
	filled := make(Pattern, len(p))
	for i, piece := range p {
		filled[i] = strings.ReplaceAll(piece, placeholder, text)
	}
	return filled
}

// Match reports whether the pattern matches a group ID.
func (p Pattern) Match(group string) bool {
	last := len(p) - 1
	if last == 0 {
		return group == p[0]
	}
	rest, ok := strings.CutPrefix(group, p[0])
	if !ok {
		return false
	}
	// Take the leftmost match of each piece, which leaves the most text for later pieces.
	for _, piece := range p[1:last] {
		_, rest, ok = strings.Cut(rest, piece)
		if !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, p[last])
}

// MatchPrefix reports whether p matches every string that begins with prefix. This is the case if p
// matches prefix and ends with *.
func (p Pattern) MatchPrefix(prefix string) bool {
	return len(p) > 1 && p[len(p)-1] == "" && p.Match(prefix)
}
