package rig

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"tally/internal/launch"
)

// TallyConfig describes a cluster of Tally.
type TallyConfig struct {
	Command []string // serves a node; it may end with flags
	Redis   bool     // serve Redis clients
	Tokens  bool     // callers need tokens
	TLS     bool     // for clients and between nodes
}

// Tally is a running cluster of three nodes.
type Tally struct {
	System
	URLs   []string // at which clients call the nodes
	CAFile string   // empty without TLS
	// SecretFile signs tokens, and Token is that of a service. Both are empty without tokens.
	SecretFile, Token string

	transport *http.Transport
}

// StartTally starts a cluster, and waits until each node serves reads.
func (r *Rig) StartTally(ctx context.Context, config TallyConfig) (*Tally, error) {
	nodes, err := r.NewNodes(3)
	if err != nil {
		return nil, err
	}
	t := &Tally{Nodes: nodes, transport: &http.Transport{DisableKeepAlives: true}}
	peers, err := r.peerAddrs(ctx, nodes)
	if err := errors.Join(err, t.secure(config)); err != nil {
		return nil, err
	}
	var members []string
	for i, n := range nodes {
		members = append(members, n.ID+"="+peers[i])
	}
	for i, n := range nodes {
		addr, err := r.clients.relay(ctx, n.HTTPAddr)
		if err != nil {
			return nil, err
		}
		t.URLs = append(t.URLs, t.url(addr))
		flags := []string{
			"--node-id", n.ID, "--data-dir", n.DataDir, "--initial-cluster", strings.Join(members, ","),
			"--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr, "--advertise-peer-addr", peers[i],
		}
		if addr != n.HTTPAddr { // or a client would find the short way to the leader
			flags = append(flags, "--advertise-http-url", t.url(addr))
		}
		if config.Redis {
			flags = append(flags, "--redis-addr", n.RedisAddr)
		}
		if err := r.Launch(n, slices.Concat(config.Command, flags, t.securityFlags(n))...); err != nil {
			return nil, err
		}
	}
	return t, t.Await(ctx, nodes...)
}

func (t *Tally) url(addr string) string {
	if t.CAFile != "" {
		return "https://" + addr
	}
	return "http://" + addr
}

// Call sends one request as a service, on a new connection. The response must have status 200.
func (t *Tally) Call(ctx context.Context, n *launch.Node, method, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, t.url(n.HTTPAddr)+path, nil)
	if err != nil {
		return nil, err
	}
	if t.Token != "" && strings.HasPrefix(path, "/v1/") { // probes and scrapers have no token
		request.Header.Set("Authorization", "Bearer "+t.Token)
	}
	return fetch(&http.Client{Transport: t.transport}, request)
}

// Read makes one linearizable read at the node. A client would retry at another one.
func (t *Tally) Read(ctx context.Context, n *launch.Node) error {
	_, err := t.Call(ctx, n, http.MethodGet, "/v1/groups/any/counters")
	return err
}

// Await waits until each of the nodes serves reads.
func (t *Tally) Await(ctx context.Context, nodes ...*launch.Node) error {
	for _, n := range nodes {
		if err := Until(ctx, func(ctx context.Context) error { return t.Read(ctx, n) }, nodes...); err != nil {
			return err
		}
	}
	return nil
}

// Leader waits for a leader, and returns its index in Nodes.
func (t *Tally) Leader(ctx context.Context) (int, error) {
	return findLeader(ctx, t.Nodes, func(ctx context.Context, n *launch.Node) bool {
		metrics, _ := t.Call(ctx, n, http.MethodGet, "/metrics") // a killed node has none
		leads, _ := Metric(metrics, "tally_cluster_leader")
		return leads == 1
	})
}

func findLeader(ctx context.Context, nodes []*launch.Node, leads func(context.Context, *launch.Node) bool) (leader int, err error) {
	err = Until(ctx, func(ctx context.Context) error {
		leader = slices.IndexFunc(nodes, func(n *launch.Node) bool { return leads(ctx, n) })
		if leader < 0 {
			return errors.New("there is no leader")
		}
		return nil
	})
	return leader, err
}

// Metric finds a metric without labels in a response of /metrics.
func Metric(metrics []byte, name string) (value float64, err error) {
	_, rest, found := strings.Cut("\n"+string(metrics), "\n"+name+" ")
	if !found {
		return 0, fmt.Errorf("the node has no metric %s", name)
	}
	_, err = fmt.Sscan(rest, &value)
	return value, err
}
