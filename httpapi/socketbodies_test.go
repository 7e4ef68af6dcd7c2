package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
)

// largeTap returns a request of exactly so many bytes. The padding is in its body, or else beside it.
func largeTap(id, size int, inBody bool) string {
	const operations = `"operations":[{"op":"increase","group":"g","counters":{"n":1}}]`
	start := fmt.Sprintf(`{"type":"request","id":%d,"method":"POST","path":"/v1/batch","body":{%s`, id, operations)
	end := `}}`
	if !inBody {
		start, end = start+`},"headers":{"X-Request-Id":"a`, `z"}}`
	}
	return start + strings.Repeat(" ", size-len(start)-len(end)) + end
}

func TestLargeRequestOnASocketCountsOnceUntilItIsAnswered(t *testing.T) {
	const size = 10_000
	onPipes(t, func(_ *testing.T, a *api, p port) {
		c := p.open("")
		for _, inBody := range []bool{false, true} {
			c.send(largeTap(1, size, inBody))
			wantMetric(a, "tally_http_body_bytes", size)
			c.response().ok()
			wantMetric(a, "tally_http_body_bytes", 0)
		}
	}, withSocketRequests, withSlowChanges)
}

func TestRequestOnASocketBeyondTheBudget(t *testing.T) {
	const size, fitting = 1 << 20, 8
	onPipes(t, func(t *testing.T, a *api, p port) {
		token := mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour))
		c := p.open(token)
		for id := 1; id <= fitting; id++ {
			c.send(largeTap(id, size, true))
		}
		for _, refused := range []int{4<<10 + 1, 10_000} {
			c.send(largeTap(99, refused, true))
			c.want(`"type":"response","id":99,"status":503`, `"definite":true`, "large bodies")
		}
		// The first 4,097 bytes end in the middle of this ID, and request 1 must not get the error.
		c.send(fmt.Sprintf(`%-4091s"id":12,"method":"POST","path":%q}`, `{"type":"request",`, tapPath))
		for range fitting {
			c.response().ok()
		}
		c.wantError(0, counter.Overloaded)
		a.get("/v1/groups/g/counters/n", "Authorization", token).has(200, fitting)
		wantMetric(a, "tally_http_body_bytes", 0)
	}, withTokens(t), withSocketRequests, withSlowChanges)
}
