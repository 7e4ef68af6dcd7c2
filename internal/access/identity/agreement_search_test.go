package identity_test

import (
	"fmt"
	"math/rand/v2"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/need"
)

// This search draws pairs of rules that cover a common counter. It compares what callers can do with that
// counter under the pair, and under each rule alone. It shares no reasoning with agreement.go.

// A drawn is a generated rule.
type drawn struct {
	text     string
	fields   []string
	patterns []string
	keys     []string // nil for all
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// draw takes one text from each list of choices. It mostly repeats the fields of like, which can be nil,
// because a leak hides where two rules differ in only one field.
func draw(random *rand.Rand, choices [][]string, like []string) drawn {
	r := drawn{
		patterns: pick(random, []string{"p:*"}, []string{"p:1"}, []string{"*"}, []string{"p:*", "q:*"}, []string{"*:1"}),
		keys:     pick(random, nil, []string{"x"}, []string{"x", "y"}, []string{"y", "x"}, []string{"x", "z"}),
	}
	for i, list := range choices {
		if r.fields = append(r.fields, pick(random, list...)); like != nil && random.IntN(5) < 3 {
			r.fields[i] = like[i]
		}
	}
	r.text = fmt.Sprintf(`- {groups: ["%s"]%s`, strings.Join(r.patterns, `", "`), strings.Join(r.fields, ""))
	if r.keys != nil {
		r.text += ", keys: [" + strings.Join(r.keys, ", ") + "]"
	}
	r.text += "}\n"
	return r
}

func (r drawn) hasGroup(group string) bool {
	return slices.ContainsFunc(r.patterns, func(pattern string) bool { matches, _ := path.Match(pattern, group); return matches })
}

func (r drawn) isExceptionTo(general drawn) bool {
	isSmaller := false
	for _, group := range []string{"p:1", "p:2", "q:1", "q:2", "r:1", "r:2"} {
		if r.hasGroup(group) && !general.hasGroup(group) {
			return false
		}
		isSmaller = isSmaller || general.hasGroup(group) && !r.hasGroup(group)
	}
	isOther := func(key string) bool { return !slices.Contains(general.keys, key) }
	return isSmaller && (general.keys == nil || r.keys != nil && !slices.ContainsFunc(r.keys, isOther))
}

// A grant is what rules make of a write.
type grant struct {
	allowed, large bool
	gate           string
	counter.Operation
}

// Abilities are what one caller can do with the counter x of the group p:1, which every drawn rule covers.
type abilities struct {
	writes          map[counter.Kind]grant // only the allowed ones
	reads, seesWho  bool
	withdrawsBeside bool // through the exclusive list of another counter
}

func write(kind counter.Kind, key string, value int64) counter.Operation {
	o := change(kind, "p:1", key, value)
	if kind == counter.Withdraw || kind == counter.Delete {
		o.Counters, o.Keys = nil, []string{key}
	}
	if kind.Info().Contributes {
		o.Contributor = "ann"
	}
	return o
}

func abilitiesOf(p identity.Principal) abilities {
	may := func(verb identity.Verb) bool { _, err := p.CheckKeys(verb, "p:1", []string{"x"}); return err == nil }
	a := abilities{writes: map[counter.Kind]grant{}, reads: may(identity.Read) || may(identity.Watch), seesWho: may(identity.Contributors)}
	for _, kind := range []counter.Kind{counter.Increase, counter.Set, counter.Delete, counter.Contribute, counter.IncreaseContribution, counter.Withdraw} {
		var usage identity.Usage
		g := grant{Operation: write(kind, "x", 1), large: p.CheckOperation(new(write(kind, "x", 9))) == nil}
		if g.allowed = p.Permit(&g.Operation, &usage) == nil; !g.allowed {
			continue
		}
		for _, gate := range usage.Gates() {
			g.gate = gate.Key
		}
		slices.Sort(g.Exclusive)
		a.writes[kind] = g
	}
	beside := write(counter.Contribute, "y", 1)
	beside.Exclusive = []string{"x"}
	a.withdrawsBeside = p.CheckOperation(&beside) == nil
	return a
}

// The callers, as indexes of a table of abilities.
const (
	member = iota
	stranger
	guest
)

func tableOf(rules *identity.Rules) [3]abilities {
	m, s, g := rules.Callers("ann")
	return [3]abilities{abilitiesOf(m), abilitiesOf(s), abilitiesOf(g)}
}

// leak says how a file allows more than one of its rules does alone, or is "".
func leak(alone, file [3]abilities, mayOmitClaim, mayChangeMax bool) string {
	for what, can := range map[string]func(abilities) bool{
		"writes":            func(a abilities) bool { return len(a.writes) > 0 },
		"reads":             func(a abilities) bool { return a.reads },
		"sees contributors": func(a abilities) bool { return a.seesWho },
	} {
		if !mayOmitClaim && can(alone[member]) && !can(alone[stranger]) && (can(file[stranger]) || can(file[guest])) {
			return "a caller without the claim " + what
		}
	}
	for caller, own := range alone {
		isAdditive := own.writes[counter.IncreaseContribution].allowed && !own.writes[counter.Withdraw].allowed
		for kind, want := range own.writes {
			got := file[caller].writes[kind]
			if mayChangeMax {
				got.large, got.ContributionMax = want.large, want.ContributionMax
			}
			if !reflect.DeepEqual(got, want) {
				return fmt.Sprintf("%s gets %+v instead of %+v", kind, got, want)
			}
			for _, anybody := range file {
				for otherKind, other := range anybody.writes {
					switch {
					case other.gate != want.gate:
						return fmt.Sprintf("%s continues after the group is closed", otherKind)
					case isAdditive && (otherKind != counter.IncreaseContribution || anybody.withdrawsBeside):
						return "a caller takes back what an additive rule has added"
					}
				}
			}
		}
	}
	return ""
}

func TestNoRuleDefeatsAnother(t *testing.T) {
	callers := []string{"", ", claimed: true", ", who: guests", ", who: [guests, users]"}
	t.Run("writes", func(t *testing.T) {
		writes := []string{", may: increase", ", may: [increase, delete]", ", may: set", ", may: set, keep: highest"}
		for _, limit := range []string{"", ", existing: true", ", exclusive: true", ", ttl: 60s", ", ttl: 9s", ", keep: highest", ", keep: lowest", ", additive: true"} {
			writes = append(writes, ", may: contribute"+limit)
		}
		choices := [][]string{callers, writes, {", max: 1", ", max: 9"}, {"", ", while: open", ", while: z"}}
		searchPairs(t, need.ByTier(1000, 30_000), choices, "- {who: anyone, groups: ['*'], may: read}\n")
	})
	t.Run("reads", func(t *testing.T) {
		choices := [][]string{callers, {", may: read", ", may: watch", ", may: contributors", ", may: [read, contributors]"}}
		searchPairs(t, need.ByTier(300, 5000), choices, "")
	})
}

// searchPairs tries files of two drawn rules, which end with the text rest.
func searchPairs(t *testing.T, count int, choices [][]string, rest string) {
	random := rand.New(rand.NewPCG(need.Seeds(t, 1)[0], 0))
	tables := map[string][3]abilities{}
	drawValid := func(like []string) drawn {
		for {
			r := draw(random, choices, like)
			if _, err := identity.ParseRules([]byte(r.text + rest)); err == nil {
				return r
			}
		}
	}
	alone := func(r drawn) [3]abilities {
		if _, known := tables[r.text]; !known {
			tables[r.text] = tableOf(parsed(t, r.text+rest))
		}
		return tables[r.text]
	}
	accepted, rewritten := 0, 0
	for range count {
		first := drawValid(nil)
		second := drawValid(first.fields)
		text := first.text + second.text
		rules, err := identity.ParseRules([]byte(text + rest))
		if err != nil {
			rewritten += wantValidRewrite(t, text, rest, err)
			continue
		}
		accepted++
		file := tableOf(rules)
		if problem := leak(alone(first), file, second.isExceptionTo(first), false) +
			leak(alone(second), file, first.isExceptionTo(second), first.isExceptionTo(second)); problem != "" {
			t.Fatalf("%s under\n%s", problem, text)
		}
		for _, pair := range [][2]drawn{{first, second}, {second, first}} {
			one, other := pair[0], pair[1]
			changesTotals := strings.Contains(other.text, "increase") || strings.Contains(other.text, "may: set")
			switch {
			case strings.Contains(one.text, "while: z") && (other.keys == nil || slices.Contains(other.keys, "z")):
				t.Fatalf("a user opens a closed group under\n%s", text)
			case strings.Contains(one.text, "may: contribute,") && changesTotals && other.keys == nil:
				t.Fatalf("a user changes a total of contributions by accident under\n%s", text)
			}
		}
	}
	if accepted < count/20 || rewritten < count/20 {
		t.Errorf("of %d files, only %d are accepted and %d rewritten", count, accepted, rewritten)
	}
}

// wantValidRewrite checks the rules that a refusal suggests. It returns how many suggestions it has checked.
func wantValidRewrite(t *testing.T, text, rest string, refusal error) int {
	t.Helper()
	problem, suggested, found := strings.Cut(refusal.Error(), "replace both with:\n")
	if !found || strings.Contains(problem, "\n") || strings.Contains(suggested, "\nline ") {
		return 0 // the file has another sort of problem
	}
	if _, err := identity.ParseRules([]byte(strings.ReplaceAll(suggested, "    - ", "- ") + "\n" + rest)); err != nil {
		t.Fatalf("the file\n%sis rewritten as\n%s\nwhich is refused: %v", text, suggested, err)
	}
	return 1
}
