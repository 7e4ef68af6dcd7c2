package bulk

import (
	"fmt"
	"testing"
)

func TestRoutesToAMaster(t *testing.T) {
	for _, test := range []struct {
		url    string
		master redisMaster
		want   string // the host and the name in the certificate of each route
	}{
		{"redis://seed", redisMaster{endpoint: "ip", hostname: "name"}, "ip/ip "},
		{"redis://seed", redisMaster{}, "seed/seed "},
		{"redis://seed", redisMaster{ip: "ip"}, "seed/seed ip/ip "},
		{"redis://seed", redisMaster{endpoint: "?", ip: "ip"}, "ip/ip seed/seed "},
		{"rediss://seed", redisMaster{endpoint: "ip"}, "ip/ip ip/seed "},
		{"rediss://seed", redisMaster{endpoint: "ip", hostname: "name"}, "ip/ip ip/name ip/seed "},
	} {
		u, err := ParseRedisURL(test.url)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, r := range (Redis{URL: u}).routesTo(test.master) {
			got += fmt.Sprintf("%s/%s ", r.host, r.tlsName)
		}
		if got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
