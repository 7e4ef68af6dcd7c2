package rig

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"tally/internal/launch"
)

// StartEtcd starts three members of etcd with default settings. It does not wait for them.
func (r *Rig) StartEtcd(ctx context.Context, program string) ([]*launch.Node, error) {
	nodes, err := r.NewNodes(3)
	if err != nil {
		return nil, err
	}
	peers, err := r.peerAddrs(ctx, nodes)
	if err != nil {
		return nil, err
	}
	var members []string
	for i, n := range nodes {
		members = append(members, n.ID+"=http://"+peers[i])
	}
	for i, n := range nodes {
		if err := r.Launch(n, program, "--name", n.ID, "--data-dir", n.DataDir, "--log-level", "error",
			"--listen-client-urls", n.URL(), "--advertise-client-urls", n.URL(),
			"--listen-peer-urls", "http://"+n.PeerAddr, "--initial-advertise-peer-urls", "http://"+peers[i],
			"--initial-cluster", strings.Join(members, ",")); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// EtcdLeader waits for a leader, and returns its index.
func EtcdLeader(ctx context.Context, nodes []*launch.Node) (int, error) {
	return findLeader(ctx, nodes, func(ctx context.Context, n *launch.Node) bool {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, n.URL()+"/v3/maintenance/status", strings.NewReader("{}"))
		if err != nil {
			return false
		}
		var status struct {
			Header struct {
				MemberID string `json:"member_id"`
			} `json:"header"`
			Leader string `json:"leader"`
		}
		body, err := fetch(http.DefaultClient, request)
		return err == nil && json.Unmarshal(body, &status) == nil && status.Leader == status.Header.MemberID
	})
}
