package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
)

// TestOptionalBodiesAcceptStandIns sends what Laravel and NSwag send if a program passes no body.
func TestOptionalBodiesAcceptStandIns(t *testing.T) {
	for _, body := range []string{"[]", "null", " [\n]\n", "\tnull\r\n"} {
		a := newAPI(t)
		a.do("POST", "/v1/groups/g/counters/held/increase", `{"value":3,"hold":"h","ttl":"1h"}`)
		for path, want := range map[string]string{
			"/v1/groups/g/counters/a/increase":                   `"value":1`,
			"/v1/groups/g/counters/b/decrease":                   `"value":-1`,
			"/v1/groups/g/counters/c/contributions/ann/increase": `"value":1`,
			"/v1/groups/g/holds/h/confirm":                       `"endedHolds":1`,
		} {
			if got := a.do("POST", path, body); got.status != http.StatusOK || !strings.Contains(got.body, want) {
				t.Errorf("%s with %q: got %d %s, want %s", path, body, got.status, got.body, want)
			}
		}
		for _, path := range []string{"/v1/cluster/leader", "/v1/cluster/level"} {
			if got, want := a.do("POST", path, body), a.do("POST", path, ""); got.status != want.status {
				t.Errorf("%s with %q: got %d %s, want the status %d", path, body, got.status, got.body, want.status)
			}
		}
	}
}

func TestEmptyBodiesThatAreRefused(t *testing.T) {
	a := newAPI(t)
	for _, test := range []struct{ method, path, body, advice string }{
		{"POST", "/v1/groups/g/holds/h/confirm", "{}", "to confirm the whole hold, send no body"},
		{"POST", "/v1/groups/g/counters/a/increase", "{ }", "send no body"},
		{"POST", "/v1/cluster/leader", "{}", "send no body"},
		{"DELETE", "/v1/groups/g/counters", "{}", "without a body"},
		{"DELETE", "/v1/groups/g/counters", "[]", "without a body"},
		{"PUT", "/v1/groups/g/counters/a", "null", `such as {\"value\":1}`},
		{"POST", "/v1/groups/g/counters/a/increase", "[]]", `such as {\"value\":1}`},
	} {
		if got := a.do(test.method, test.path, test.body); got.status != http.StatusBadRequest || !strings.Contains(got.body, test.advice) {
			t.Errorf("%+v: got %d %s", test, got.status, got.body)
		}
	}
}
