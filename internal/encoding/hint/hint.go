// Package hint words the parts of error messages that repeat what a client or an operator has entered.
package hint

import (
	"strconv"
	"strings"
)

// Suggest returns a hint for an error about an unknown word: the closest known word, or a list of
// all known words.
func Suggest(unknown string, known []string) string {
	if len(known) == 0 {
		return "none is allowed here"
	}
	if word := nearest(unknown, known); word != "" {
		return "did you mean " + strconv.Quote(word) + "?"
	}
	return List(known)
}

// List names all known words. Use it where a wrong guess would do harm, as "set" for "get".
func List(known []string) string {
	quoted := make([]string, len(known))
	for i, word := range known {
		quoted[i] = strconv.Quote(word)
	}
	return "use one of " + strings.Join(quoted, ", ")
}

// IsTypo reports whether unknown is a misspelling of word.
func IsTypo(unknown, word string) bool { return word != "" && nearest(unknown, []string{word}) != "" }

// nearest returns the known word of which unknown is a typo, or "". It begins with the same letter,
// at most a third of its letters differ, and no other word is as close: "mix" is not "min".
func nearest(unknown string, known []string) string {
	const bytesMax = 32 // a longer word is not a typo, and is slow to compare
	if len(unknown) > bytesMax || unknown == "" {
		return ""
	}
	best, fewest := "", bytesMax
	for _, word := range known {
		edits := distance(strings.ToLower(unknown), strings.ToLower(word))
		if edits == fewest {
			best = ""
		} else if edits <= (len(word)+1)/3 && edits < fewest && strings.EqualFold(unknown[:1], word[:1]) {
			best, fewest = word, edits
		}
	}
	return best
}

// distance returns the Levenshtein distance of two words, in bytes.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// Shorten quotes text from a request, at most 60 bytes of it, for an error.
func Shorten(text string) string {
	const bytesMax = 60
	if len(text) <= bytesMax {
		return strconv.Quote(text)
	}
	return strconv.Quote(strings.ToValidUTF8(text[:bytesMax], "")) + "..."
}

// Printable returns a name from the request in a form that is safe in an error.
func Printable(name string) string {
	const bytesMax = 60
	return strings.ToValidUTF8(name[:min(len(name), bytesMax)], "\uFFFD")
}
