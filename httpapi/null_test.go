package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"tally/counter"
)

// TestNullSuggestsLeavingOut has what JSON libraries write for unset fields. An error that only
// asked for a value would make its reader add a ttl to a wallet.
func TestNullSuggestsLeavingOut(t *testing.T) {
	a := newAPI(t)
	options := strings.Join(counter.Kind(0).Options(), " ")
	for _, test := range []struct{ path, body, fields string }{
		{"/v1/groups/g/counters/a/increase", `{"value":1,%q:null}`, options},
		{"/v1/groups/g/counters/a/increase", `{"value":1,"ttl":"1h",%q:null}`, "ttlIfNone"},
		{"/v1/batch", `{"operations":[{"op":"require","group":"g",%q:null}]}`, options + " counters keys all user modRevision id tiebreak"},
		{"/v1/query", `{"reads":[{"group":"g"}],%q:null}`, "user"},
		{"/v1/query", `{"reads":[{%q:null}]}`, "group keys user contributors ranking limit order around users groups present ttl hold"},
		{"/v1/watch", `{"groups":[{"group":"g"}],%q:null}`, "cursor"},
		{"/v1/watch", `{"groups":[{"group":"g",%q:null}]}`, "keys"},
	} {
		for field := range strings.FieldsSeq(test.fields) {
			body := fmt.Sprintf(test.body, field)
			if got := a.do("POST", test.path, body); got.status != http.StatusBadRequest || !strings.Contains(got.body, "or leave it out") {
				t.Errorf("%s: got %d %s", body, got.status, got.body)
			}
		}
	}
}

func TestOnlyNullFieldsSuggestLeavingOut(t *testing.T) {
	a := newAPI(t)
	for _, body := range []string{`[null]`, `{"value":1,"exclusive":[null]}`, `{"value":1,"ttl":true}`} {
		if got := a.do("POST", "/v1/groups/g/counters/a/increase", body); got.status != http.StatusBadRequest || strings.Contains(got.body, "leave it out") {
			t.Errorf("%s: got %d %s", body, got.status, got.body)
		}
	}
}

func TestNullKeysOfADeleteWarnOfAllCounters(t *testing.T) {
	got := newAPI(t).do("POST", "/v4/group_open_http_svc/delete_group_counter", `{"GroupId":"g","GroupCounterKeys":null}`)
	if !strings.Contains(got.body, "or leave it out for all counters") {
		t.Errorf("got %s", got.body)
	}
}
