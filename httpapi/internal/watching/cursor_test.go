package watching

import (
	"fmt"
	"slices"
	"testing"

	"tally/internal/events/watch"
)

// selectionsOf returns n selections with numbered groups, starting with first.
func selectionsOf(first, n int) []watch.Selection {
	list := make([]watch.Selection, n)
	for i := range list {
		list[i].Group = fmt.Sprintf("group:%d", first+i)
	}
	return list
}

// through encodes and decodes a cursor.
func through(t *testing.T, c checks, position uint64) (watchCursor, int) {
	t.Helper()
	text := string(c.appendCursor(nil, position, 0))
	decoded, ok := decodeWatchCursor(text)
	if !ok || decoded.revision != position || decoded.checks.groups != c.groups || !slices.Equal(decoded.checks.values, c.values) {
		t.Fatalf("%+v at %d became %v %+v", c, position, ok, decoded)
	}
	return decoded, len(text)
}

// TestCursorSize: every message has a cursor, so it must be short.
func TestCursorSize(t *testing.T) {
	for groups, want := range map[int]int{1: 31, 10: 127, 64: 703, 65: 703, 1000: 703} {
		if _, size := through(t, newChecks(selectionsOf(0, groups), 0), 123456789); size != want {
			t.Errorf("%d groups take %d bytes, want %d", groups, size, want)
		}
	}
}

// TestCursorKnowsItsGroups: a cursor never covers a new group. Up to 64 groups, it
// covers all that were watched.
func TestCursorKnowsItsGroups(t *testing.T) {
	for _, groups := range []int{1, 2, 10, 64, 65, 500, 1000} {
		old := selectionsOf(0, groups)
		cursor, _ := through(t, newChecks(old, 0), 100)
		count := func(now []watch.Selection) (known, wronglyKnown int) {
			for i, k := range cursor.checks.cover(now, 0) {
				isOld := slices.ContainsFunc(old, func(s watch.Selection) bool {
					return s.Group == now[i].Group && slices.Equal(s.Keys, now[i].Keys)
				})
				switch {
				case k && isOld:
					known++
				case k:
					wronglyKnown++
				}
			}
			return known, wronglyKnown
		}
		check := func(situation string, now []watch.Selection, knownMin int) {
			t.Helper()
			if known, wrong := count(now); known < knownMin || wrong > 0 {
				t.Errorf("%d groups, %s: %d are known, want %d; %d that are new count as known", groups, situation, known, knownMin, wrong)
			}
		}
		check("as they were", old, groups)
		reversed := slices.Clone(old)
		slices.Reverse(reversed)
		check("in another order", reversed, groups)
		check("one more", append(slices.Clone(old), selectionsOf(5000, 1)...), groups)
		check("all others", selectionsOf(5000, groups), 0)
		otherKeys := slices.Clone(old)
		otherKeys[0].Keys = []string{"x"}
		atLeast := func(n int) int { // of more groups, those whose sum has changed can count as new
			if groups <= checksMax {
				return n
			}
			return n - 40
		}
		check("other keys", otherKeys, atLeast(groups-1))
		check("one less", old[1:], atLeast(groups-1))
		check("ten others", append(slices.Clone(old), selectionsOf(5000, 10)...), groups/2)
	}
}

// TestFingerprint: the group and the set of keys determine a fingerprint.
func TestFingerprint(t *testing.T) {
	seen := make(map[uint64]watch.Selection)
	for _, s := range []watch.Selection{
		{Group: "a"}, {Group: "b"}, {Group: "ab"}, {Group: "a", Keys: []string{"b"}}, {Group: "a", Keys: []string{"b", "c"}}, {Group: "a", Keys: []string{"bc"}},
	} {
		f := fingerprint(0, &s)
		if other, taken := seen[f]; taken {
			t.Errorf("%+v and %+v have one fingerprint", s, other)
		}
		seen[f] = s
	}
	one, other := watch.Selection{Group: "a", Keys: []string{"x", "y"}, Reset: true}, watch.Selection{Group: "a", Keys: []string{"y", "x"}}
	if fingerprint(0, &one) != fingerprint(0, &other) {
		t.Error("the order of the keys makes a difference")
	}
	// Nodes of other versions must read a cursor, so the hash must not change.
	if got := fingerprint(0, &watch.Selection{Group: "room", Keys: []string{"likes"}}); got != 0x7d7740b7a7b639ce {
		t.Errorf("the fingerprint has changed to %#x, which makes every cursor unknown", got)
	}
}

func FuzzWatchCursor(f *testing.F) {
	for _, groups := range []int{1, 3, 64, 65} {
		f.Add(string(newChecks(selectionsOf(0, groups), 0).appendCursor(nil, 100, 0)))
	}
	f.Add("")
	f.Add("AQ")
	f.Add(string(newChecks(selectionsOf(0, 2), 7).appendCursor(nil, 100, 9)))
	f.Add("\n" + string(newChecks(selectionsOf(0, 1), 0).appendCursor(nil, 100, 0)))
	f.Fuzz(func(t *testing.T, text string) {
		cursor, ok := decodeWatchCursor(text)
		if !ok {
			return
		}
		if n := cursor.checks.groups; n < 1 || n > watchGroupsMax || len(cursor.checks.values) != min(n, checksMax) {
			t.Errorf("%q has %d groups and %d checks", text, n, len(cursor.checks.values))
		}
		if string(cursor.checks.appendCursor(nil, cursor.revision, cursor.epoch)) != text {
			t.Errorf("%q is not the only spelling of its cursor", text)
		}
		cursor.checks.cover(selectionsOf(0, 70), 0)
	})
}

// TestDamagedCursors: a change of any bit is detected.
func TestDamagedCursors(t *testing.T) {
	text := newChecks(selectionsOf(0, 5), 0).appendCursor(nil, 100, 0)
	for bit := range 7 * len(text) {
		damaged := slices.Clone(text)
		damaged[bit/7] ^= 1 << (bit % 7)
		if _, ok := decodeWatchCursor(string(damaged)); ok {
			t.Errorf("%s is taken, made of %s", damaged, text)
		}
	}
}
