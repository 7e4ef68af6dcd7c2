package quota

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
)

// rule is the left side of an entry of the setting: an exact prefix, or a pattern with one "*".
type rule struct {
	head, tail string // the text before and after the "*"; tail is "" for an exact prefix
}

func parse(entry string) rule {
	head, tail, _ := strings.Cut(entry, "*")
	return rule{head, tail}
}

// prefixOf returns the start of a group ID that the rule matches, or "". The "*" matches as little
// as it can, so every ID that begins with the result has the same result.
func (r rule) prefixOf(id string) string {
	if rest, ok := strings.CutPrefix(id, r.head); ok {
		if at := strings.Index(rest, r.tail); at >= 0 {
			return id[:len(r.head)+at+len(r.tail)]
		}
	}
	return ""
}

// covers reports whether r yields every prefix that other yields.
func (r rule) covers(other rule) bool {
	if other.tail == "" {
		return r.prefixOf(other.head) == other.head
	}
	extra, extends := strings.CutPrefix(other.head, r.head)
	return extends && other.tail == r.tail && !strings.ContainsAny(extra, r.tail)
}

// index finds the rules for a group ID in a time that does not depend on the number of rules.
type index struct {
	byHead  map[string][]rule
	lengths []int // of the heads
}

func (x *index) add(r rule) {
	if x.byHead == nil {
		x.byHead = map[string][]rule{}
	}
	x.byHead[r.head] = append(x.byHead[r.head], r)
	if !slices.Contains(x.lengths, len(r.head)) {
		x.lengths = append(x.lengths, len(r.head))
	}
}

// candidates yields the rules with whose head a text begins.
func (x *index) candidates(text string) iter.Seq[rule] {
	return func(yield func(rule) bool) {
		for _, length := range x.lengths {
			if length > len(text) {
				continue
			}
			for _, r := range x.byHead[text[:length]] {
				if !yield(r) {
					return
				}
			}
		}
	}
}

func (x *index) covers(other rule) bool {
	for r := range x.candidates(other.head) {
		if r.covers(other) {
			return true
		}
	}
	return false
}

// Rules is a parsed setting. It is immutable.
type Rules struct {
	setting  map[string]uint64
	patterns index
	// counted has the rules that are not exceptions to a pattern. They yield all prefixes that need a
	// total. An exempt prefix has a total too, so that a reload can give it a quota.
	counted index
}

// NewRules parses a setting that Validate accepts.
func NewRules(setting map[string]uint64) *Rules {
	r := &Rules{setting: maps.Clone(setting)}
	for _, entry := range r.Entries() {
		one := parse(entry)
		if one.tail != "" {
			r.patterns.add(one)
		}
		if !r.counted.covers(one) {
			r.counted.add(one)
		}
	}
	return r
}

// Entries returns the patterns, the shortest first, and then the exact prefixes. An exception thus
// follows its pattern.
func (r *Rules) Entries() []string {
	return slices.SortedFunc(maps.Keys(r.setting), func(a, b string) int {
		return cmp.Or(strings.Count(b, "*")-strings.Count(a, "*"), len(a)-len(b), strings.Compare(a, b))
	})
}

// Size returns the bytes of one of Entries, or 0 for no limit.
func (r *Rules) Size(entry string) int64 { return int64(min(r.setting[entry], math.MaxInt64)) }

// prefixes appends the prefixes of a group ID that have a total.
func (r *Rules) prefixes(dst []string, id string) []string {
	for one := range r.counted.candidates(id) {
		if prefix := one.prefixOf(id); prefix != "" && !slices.Contains(dst, prefix) {
			dst = append(dst, prefix)
		}
	}
	return dst
}

// bytesMax returns the quota of a result of prefixes, or 0 for no limit. An exact prefix overrides a
// pattern, and a longer pattern overrides a shorter one.
func (r *Rules) bytesMax(prefix string) int64 {
	if _, isExact := r.setting[prefix]; isExact && !strings.Contains(prefix, "*") {
		return r.Size(prefix)
	}
	best := ""
	for p := range r.patterns.candidates(prefix) {
		if p.prefixOf(prefix) != prefix {
			continue
		}
		if entry := p.head + "*" + p.tail; len(entry) > len(best) || len(entry) == len(best) && entry < best {
			best = entry
		}
	}
	return r.Size(best)
}

// Reload returns r with the changes of a new setting that need no recount: new sizes, and exceptions
// that were added or removed. It also returns the entries whose addition or removal it leaves out, because
// other prefixes would need totals. Those changes take effect at the next start.
func (r *Rules) Reload(setting map[string]uint64) (next *Rules, needRestart []string) {
	usable := map[string]uint64{}
	for entry, bytes := range setting {
		if r.counted.covers(parse(entry)) {
			usable[entry] = bytes
		} else {
			needRestart = append(needRestart, entry)
		}
	}
	// An entry that needs a restart may be a mistyped exception, or several that were read as one.
	// Removing those exceptions would refuse the writes of their tenants.
	isDoubtful, wanted := len(needRestart) > 0, NewRules(usable)
	for entry, bytes := range r.setting {
		if _, stays := setting[entry]; !stays && (isDoubtful || !wanted.counted.covers(parse(entry))) {
			usable[entry] = bytes
			needRestart = append(needRestart, entry)
		}
	}
	slices.Sort(needRestart)
	return NewRules(usable), needRestart
}

// Equal reports whether both have the same entries and sizes.
func (r *Rules) Equal(other *Rules) bool { return maps.Equal(r.setting, other.setting) }
