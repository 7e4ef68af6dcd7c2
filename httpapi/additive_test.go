package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
)

const roomRules = `
- {groups: ["live:*"], may: [read, watch]}
- {groups: ["live:*"], keys: [likes], may: [contribute], max: 1}
- {groups: ["live:*"], keys: [hearts], may: [contribute], additive: true, max: 20, while: open}
`

func TestHeartsOnlyGrow(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		s.setRules(roomRules)
		const hearts = "/v1/groups/live:1/counters/hearts/contributions/ann"
		batch := func(operations ...string) reply {
			const start = `{"group":"live:1","user":"ann",`
			return s.as("ann", "POST", "/v1/batch", `{"operations":[`+start+strings.Join(operations, "},"+start)+`}]}`)
		}
		add := func(value int) string {
			return fmt.Sprintf(`"op":"increase-contribution","counters":{"hearts":%d}`, value)
		}
		s.as("ann", "POST", hearts+"/increase", `{"value":20}`).ok()
		batch(add(11), add(9)).ok()
		batch(add(1) + `,"max":0,"clamp":true`).ok() // a bound below the total takes nothing back
		for _, operations := range [][]string{
			{add(21)}, {add(11), add(10)}, {add(-1)}, {add(1) + `,"ttl":"1s"`}, {add(1) + `,"ttlIfNone":"1s"`},
			{`"op":"contribute","counters":{"hearts":1}`},
			{`"op":"contribute","counters":{"likes":1},"exclusive":["hearts"]`},
			{`"op":"withdraw","keys":["hearts"]`},
		} {
			batch(operations...).problem(counter.Forbidden)
		}
		s.wantCounters("live:1", map[string]int64{"open": 1, "viewers": 0, "hearts": 40})
		s.setOpen(0)
		batch(add(1)).problem(counter.GroupClosed)
		s.admin("DELETE", hearts, "")
		s.wantCounters("live:1", map[string]int64{"open": 0, "viewers": 0, "hearts": 0})
	})
}

func TestPresenceNeedsARuleWithATTL(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		s.setRules(roomRules)
		parts := reads(`{"group":"live:1","present":"likes"}`, `{"group":"live:1","present":"likes","ttl":"5s"}`, `{"group":"live:1","present":"hearts"}`)
		for i, result := range s.as("ann", "POST", "/v1/query?wait=0s", parts).results() {
			if want := []string{"a rule with a ttl", "a rule with a ttl", "is additive"}[i]; !strings.Contains(string(result), `"forbidden"`) || !strings.Contains(string(result), want) {
				t.Errorf("part %d: got %s, want forbidden with %q", i, result, want)
			}
		}
		s.wantCounters("live:1", map[string]int64{"open": 1, "viewers": 0})
	})
}
