package httpapi_test

import (
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// batchOnG returns the body of a batch with one operation on the group g.
func batchOnG(fields string) string { return `{"operations":[{"group":"g",` + fields + `}]}` }

func TestErrorsPrintNamesReadably(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		// The last character reverses the direction of text, so it must stay escaped.
		const name, escaped = `"赞\u202e"`, "%E8%B5%9E%E2%80%AE"
		refuses := func(got reply, code counter.Code) {
			if detail := got.problem(code).Detail; !strings.Contains(detail, name) {
				a.t.Errorf("%s: %s", code, detail)
			}
		}
		refuses(a.get("/v1/groups/g/counters/"+escaped), counter.CounterNotFound)
		refuses(a.get("/v1/groups/g/holds/"+escaped), counter.HoldNotFound)
		refuses(a.get("/v1/rankings/"+escaped), counter.RankingNotFound)

		const once = `"op":"once","ttl":"1h","id":` + name
		a.do("POST", "/v1/batch", batchOnG(once)).ok()
		for fields, code := range map[string]counter.Code{
			once: counter.AlreadyApplied,
			`"op":"decrease","min":0,"counters":{` + name + `:1}`:                        counter.OutOfBounds,
			`"op":"contribute","user":"ann","existing":true,"counters":{` + name + `:1}`: counter.CounterNotFound,
			`"op":"require","counters":{` + name + `:1}`:                                 counter.ConditionFailed,
			`"op":"confirm","hold":` + name:                                              counter.HoldNotFound,
			`"op":"set","counters":{"a":1},"ttl":` + name:                                counter.InvalidRequest,
		} {
			refuses(a.do("POST", "/v1/batch", batchOnG(fields)), code)
		}
	})
}
