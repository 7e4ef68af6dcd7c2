package quota

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// BytesMin is the smallest quota. A smaller number most likely lacks its unit.
const BytesMin = 1 << 10

// rule is one entry of the setting: an exact prefix, or a pattern with one "*".
type rule struct {
	head, tail string // the text before and after the "*"; tail is "" for an exact prefix
	bytesMax   int64  // 0: no limit
}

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

// rulesOf returns the rules in order of precedence: exact prefixes, then longer patterns.
func rulesOf(setting map[string]uint64) (rules []rule) {
	patterns := slices.SortedFunc(maps.Keys(setting), func(a, b string) int {
		return cmp.Or(strings.Count(a, "*")-strings.Count(b, "*"), len(b)-len(a), strings.Compare(a, b))
	})
	for _, pattern := range patterns {
		head, tail, _ := strings.Cut(pattern, "*")
		rules = append(rules, rule{head, tail, int64(min(setting[pattern], math.MaxInt64))})
	}
	return rules
}

// prefixOf returns the start of a group ID that the rule matches, or "". The "*" matches as little
// as it can, so every ID that begins with the result has the same result.
func (r *rule) prefixOf(id string) string {
	if rest, ok := strings.CutPrefix(id, r.head); ok {
		if at := strings.Index(rest, r.tail); at >= 0 {
			return id[:len(r.head)+at+len(r.tail)]
		}
	}
	return ""
}

// limited returns the prefix of a group ID that rule i limits. It returns "" if the rule does not
// match, has no limit, or is overridden by an earlier rule for the same prefix.
func (t *Tracker) limited(i int, id string) string {
	prefix := t.rules[i].prefixOf(id)
	if prefix == "" || t.rules[i].bytesMax == 0 || slices.ContainsFunc(t.rules[:i], func(r rule) bool { return r.prefixOf(id) == prefix }) {
		return ""
	}
	return prefix
}
