package quota

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// BytesMin is the smallest quota. A smaller number most likely lacks its unit.
const BytesMin = 1 << 10

// Validate returns the first error in a setting, which maps prefixes and patterns to bytes.
func Validate(setting map[string]uint64) error {
	for _, pattern := range slices.Sorted(maps.Keys(setting)) {
		var problem string
		switch bytes := setting[pattern]; {
		case pattern == "":
			problem = "the prefix is empty; use state-bytes-max to limit all groups together"
		case strings.TrimSpace(pattern) != pattern:
			problem = "remove the spaces around the prefix"
		case strings.Count(pattern, "*") > 1:
			problem = "a pattern can contain only one *"
		case strings.HasSuffix(pattern, "*"):
			problem = "remove the * to limit all groups under this prefix together; for one quota per tenant, add the separator that ends a tenant's name, as in tenant:*:"
		case bytes != 0 && bytes < BytesMin:
			problem = fmt.Sprintf("%d bytes is too small; use at least 1KiB, or 0 for no limit", bytes)
		default:
			continue
		}
		return fmt.Errorf("prefix-bytes-max %q: %s", pattern, problem)
	}
	return nil
}

// joinedEntries matches the end of one entry, "=SIZE", and what separates it from another one.
var joinedEntries = regexp.MustCompile(`=[0-9][0-9.]*[A-Za-z]*[\s,;]`)

// Slips describes the entries that are valid, but most likely not what the operator meant.
func (r *Rules) Slips() (slips []string) {
	for _, entry := range slices.Sorted(maps.Keys(r.setting)) {
		if joinedEntries.MatchString(entry) {
			slips = append(slips, fmt.Sprintf("%q was read as one prefix, but looks like several quotas; in YAML, give each quota its own list item with the same indentation, and elsewhere separate them with commas", entry))
		} else if pattern, meant := r.missedException(entry); meant != "" {
			slips = append(slips, fmt.Sprintf("%q is not an exception to the pattern %q, so both quotas apply; for an exception, write %q", entry, pattern, meant))
		}
	}
	return slips
}

// missedException returns a pattern to which an entry would be an exception if it ended with the
// pattern's separator, and the corrected entry.
func (r *Rules) missedException(entry string) (pattern, meant string) {
	if r.patterns.covers(parse(entry)) {
		return "", ""
	}
	name := trimSeparator(entry)
	for p := range r.patterns.candidates(name) {
		corrected := name + p.tail[len(trimSeparator(p.tail)):]
		_, isGiven := r.setting[corrected]
		if corrected != entry && !isGiven && len(name) > len(p.head) && p.covers(parse(corrected)) {
			return p.head + "*" + p.tail, corrected
		}
	}
	return "", ""
}

func trimSeparator(text string) string {
	return strings.TrimRightFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}
