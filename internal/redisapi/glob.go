package redisapi

import (
	"fmt"
	"strings"
)

// patternBytesMax limits the work of a match, which is the product of both lengths at worst.
const patternBytesMax = 1024

func checkGlob(pattern string) error {
	if len(pattern) > patternBytesMax {
		return fmt.Errorf("a pattern has at most %d bytes", patternBytesMax)
	}
	return nil
}

// globPrefix returns the text with which all matches of a pattern begin.
func globPrefix(pattern string) string {
	var prefix []byte
	for i := 0; i < len(pattern) && strings.IndexByte("*?[", pattern[i]) < 0; i++ {
		if pattern[i] == '\\' && i+1 < len(pattern) {
			i++
		}
		prefix = append(prefix, pattern[i])
	}
	return string(prefix)
}

// matchGlob reports whether a pattern of Redis matches the whole text. It has *, ?, [a-c], [^a] and \.
func matchGlob(pattern, text string) bool {
	matches, _ := measureGlob(pattern, text)
	return matches
}

// measureGlob is like matchGlob, and also returns how many bytes of the pattern it has read after
// a *. Only those are read again for each attempt.
func measureGlob(pattern, text string) (matches bool, work int) {
	var retryPattern, retryText string // where the last * takes one more byte
	starred := false
	for text != "" {
		if strings.HasPrefix(pattern, "*") {
			if pattern = pattern[1:]; pattern == "" {
				return true, work
			}
			retryPattern, retryText, starred = pattern, text, true
			work++
			continue
		}
		rest, ok := matchByte(pattern, text[0])
		if starred {
			work += max(1, len(pattern)-len(rest))
		}
		switch {
		case ok:
			pattern, text = rest, text[1:]
		case starred:
			retryText = retryText[1:]
			pattern, text = retryPattern, retryText
		default:
			return false, work
		}
	}
	return strings.Trim(pattern, "*") == "", work + len(pattern)
}

// matchByte matches the first element of a pattern, and returns the others.
func matchByte(pattern string, c byte) (rest string, ok bool) {
	switch {
	case pattern == "":
		return "", false
	case pattern[0] == '\\' && len(pattern) > 1:
		return pattern[2:], c == pattern[1]
	case pattern[0] != '[':
		return pattern[1:], pattern[0] == '?' || c == pattern[0]
	}
	set, negated := strings.CutPrefix(pattern[1:], "^")
	for set != "" && set[0] != ']' {
		switch {
		case set[0] == '\\' && len(set) > 1:
			set, ok = set[2:], ok || c == set[1]
		case len(set) > 2 && set[1] == '-':
			set, ok = set[3:], ok || min(set[0], set[2]) <= c && c <= max(set[0], set[2])
		default:
			set, ok = set[1:], ok || c == set[0]
		}
	}
	return strings.TrimPrefix(set, "]"), ok != negated
}
