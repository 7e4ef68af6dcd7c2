package command

import (
	"net/http/httptest"
	"testing"
	"time"
)

func TestEachRouteLosesItsFirstResponse(t *testing.T) {
	l := newLosses(1, 0)
	for _, test := range []struct {
		method, path string
		first        bool
	}{
		{"PUT", "/v1/groups/a/counters/k", true},
		{"DELETE", "/v1/groups/a/counters/k", true},
		{"POST", "/v1/groups/a/counters/k/increase", true},
		{"POST", "/v1/groups/a%2Fb/counters/other/increase", false},
		{"POST", "/v1/groups/a/counters/k/decrease", true},
		{"POST", "/v4/group_open_http_svc/delete_group_counter", true},
		{"POST", "/v4/group_open_http_svc/update_group_counter", true},
	} {
		kinds := kindsOf(httptest.NewRequest(test.method, test.path, nil))
		if lost := l.choose(kinds, 0); lost != test.first {
			t.Errorf("%+v: lost is %t", test, lost)
		}
	}
}

func TestOutageLosesEveryResponse(t *testing.T) {
	l := newLosses(1, 20*time.Second)
	lostOf20 := func(route string, from time.Duration) (lost int) {
		for i := range 20 {
			if l.choose([]string{route}, from+time.Duration(i)*time.Second) {
				lost++
			}
		}
		return lost
	}
	during := lostOf20("set", 5*time.Second)
	after := lostOf20("set", 25*time.Second)
	next := lostOf20("increase", 45*time.Second)
	if during != 20 || after > 8 || next != 20 {
		t.Errorf("lost %d during the outage, %d after it, and %d of the next route", during, after, next)
	}
}
