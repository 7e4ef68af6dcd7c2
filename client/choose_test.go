package client

import (
	"net/http"
	"testing"
	"time"

	"tally/counter"
)

func TestChooseEndpoints(t *testing.T) {
	now := time.Unix(1000, 0)
	down := health{unreachable: true, avoidUntil: now.Add(time.Second)}
	refuses := func(code counter.Code) health { return health{refusal: code, avoidUntil: now.Add(time.Minute)} }
	for name, test := range map[string]struct {
		gateway       bool
		given, leader health
		call, watch   string
	}{
		"all work":                  {call: "leader", watch: "given"},
		"the leader is down":        {leader: down, call: "given", watch: "given"},
		"it was never reached":      {leader: health{unreachable: true}, call: "given", watch: "given"},
		"all have failed":           {given: refuses(counter.NoLeader), leader: down, call: "leader", watch: "leader"},
		"about to move":             {given: refuses(counter.WrongCluster), call: "given", watch: "given"},
		"a gateway works":           {gateway: true, call: "given", watch: "given"},
		"a gateway is busy":         {gateway: true, given: refuses(counter.Overloaded), call: "given", watch: "given"},
		"a gateway is down":         {gateway: true, given: down, call: "leader", watch: "leader"},
		"a gateway finds no leader": {gateway: true, given: refuses(counter.NoLeader), call: "leader", watch: "leader"},
	} {
		list := []*endpoint{{url: "given", given: true, health: test.given}, {url: "leader", health: test.leader}}
		got := choose(view{list: list, given: list[:1], leader: "leader", gateway: test.gateway}, now)
		if got.call.url != test.call || got.watch.url != test.watch || got.cluster != stay {
			t.Errorf("%s: calls go to %s, and watches to %s", name, got.call.url, got.watch.url)
		}
	}
}

func TestChooseCluster(t *testing.T) {
	ready := readiness{id: "home", status: http.StatusOK}
	leaderless := readiness{id: "home", status: http.StatusServiceUnavailable}
	other := readiness{id: "other", status: http.StatusMisdirectedRequest, foreign: true}
	// The rival is at the first of two configured endpoints. A missing answer means silence.
	for name, test := range map[string]struct {
		second, member readiness
		rival          rival
		age            time.Duration
		want           verdict
	}{
		"a stray node":             {second: ready, want: stay},
		"an outage":                {age: time.Hour, want: stay},
		"all were replaced":        {second: other, want: move},
		"home is still ready":      {second: other, member: ready, want: undecided},
		"the switch lasts":         {second: other, member: ready, age: switchTime, want: move},
		"home has made a change":   {second: other, rival: rival{refuted: true}, want: stay},
		"a copy beside home":       {second: ready, rival: rival{restored: true}, age: lostTime, want: stay},
		"a copy in an election":    {second: leaderless, rival: rival{restored: true}, age: lostTime - 1, want: undecided},
		"a copy of a lost cluster": {second: leaderless, rival: rival{restored: true}, age: lostTime, want: move},
	} {
		list, r := []*endpoint{{url: "a", given: true}, {url: "b", given: true}, {url: "c"}}, test.rival
		r.at, r.answers = list[0], []readiness{other, test.second, test.member}
		for i := range list {
			r.answers[i].at = list[i]
		}
		if got := choose(view{list: list, given: list[:2], rival: &r}, r.since.Add(test.age)).cluster; got != test.want {
			t.Errorf("%s: verdict %d, want %d", name, got, test.want)
		}
	}
}
