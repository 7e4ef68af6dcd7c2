package surge

import (
	"time"

	"tally/bench/internal/offer"
)

// Case is a kind of callers, and what happens to them.
type Case struct {
	name, what string
	kind       kind
	callers    offer.Callers // the fields that differ between cases
	tls        bool
	proxied    bool    // the crowd calls HAProxy, which also terminates TLS
	socketTaps bool    // a room taps on the sockets of its subscriptions
	kills      victim  // when the surge begins
	factor     float64 // replaces defaultFactor
	inFlight   int     // replaces capacityCallers
	cheap      bool    // for the nodes, which must be slower still, or the callers run out of CPU first
}

func (c Case) String() string { return c.name }

// Description says what happens in the case.
func (c Case) Description() string { return c.what }

type kind int

const (
	crowd kind = iota
	goService
	nodeService
	rival // another system; its driver is bench/clients, which also starts its nodes
)

type victim int

const (
	nobody victim = iota
	aFollower
	theLeader
)

// Cases returns all cases.
func Cases() []Case {
	traced := offer.Callers{Action: offer.Like, Clients: 1, Traced: true}
	return []Case{
		{name: "like", what: "viewers like", callers: offer.Callers{Action: offer.Like}},
		{name: "haproxy", what: "viewers like through HAProxy", callers: offer.Callers{Action: offer.Like}, proxied: true},
		{name: "read", what: "viewers read", callers: offer.Callers{Action: offer.Read}},
		// Fewer polls would measure how often gifts arrive.
		{name: "poll", what: "viewers long-poll for the next gift", callers: offer.Callers{Action: offer.Poll}, inFlight: 1536},
		{name: "redis", what: "viewers like at the Redis port", callers: offer.Callers{Action: offer.Redis}},
		{
			name: "reconnect", what: "viewers like over TLS, and a follower is killed",
			callers: offer.Callers{Action: offer.Like, Connected: true}, tls: true, kills: aFollower,
		},
		{name: "go", what: "a Go client increases", kind: goService, callers: offer.Callers{Action: offer.Like, Clients: 1}},
		{
			name: "reads", what: "a Go client reads", kind: goService, callers: offer.Callers{Action: offer.Read, Clients: 1},
			cheap: true, inFlight: 4096, // fewer reads do not keep the nodes busy
		},
		{name: "fleet", what: "20 Go clients increase", kind: goService, callers: offer.Callers{Action: offer.Like, Clients: 20}},
		{name: "traced", what: "a Go client with a tracing transport increases", kind: goService, callers: traced},
		{
			name: "failover", what: "as traced, and the leader is killed, which needs one election",
			kind: goService, callers: traced, kills: theLeader, factor: calmFactor,
		},
		{name: "node", what: "a client in Node.js increases", kind: nodeService, cheap: true},
		{name: "etcd", what: "etcd gets puts from its Go client", kind: rival},
		{name: "postgresql", what: "PostgreSQL gets upserts from a pool of 64", kind: rival},
	}
}

// defaults returns the length of the surge and the number of busy loops. A service needs slower
// nodes than a crowd to outrun them, because its calls share requests.
func (c Case) defaults() (length time.Duration, loops float64) {
	switch {
	case c.kind == crowd:
		return 25 * time.Second, 0.5
	case c.cheap:
		return 12 * time.Second, 12
	}
	return 12 * time.Second, 4
}
