package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"tally/internal/launch"
)

// natsSettings are the defaults, except that each change is synced.
const natsSettings = `
server_name: %s
listen: %s
jetstream {store_dir: %q, sync_interval: always}
cluster {name: bench, listen: %s, routes: [%s]}
`

// startNATS starts a stream of counters with three replicas. A change has no ID against repeats.
// Reads are left out, because they are not linearizable.
func startNATS(ctx context.Context, s *subject) (err error) {
	if s.Nodes, err = s.rig.NewNodes(3); err != nil {
		return err
	}
	var routes []string
	for _, n := range s.Nodes {
		routes = append(routes, `"nats://`+n.PeerAddr+`"`)
	}
	for _, n := range s.Nodes {
		file := filepath.Join(s.Dir(), n.ID+".conf")
		if err := os.WriteFile(file, fmt.Appendf(nil, natsSettings, n.ID, n.HTTPAddr, n.DataDir, n.PeerAddr, strings.Join(routes, ",")), 0o600); err != nil {
			return err
		}
		if err := s.rig.Launch(n, s.program, "--config", file); err != nil {
			return err
		}
	}
	var leader *launch.Node
	if err := s.Until(ctx, func(ctx context.Context) error {
		name, err := createStream(ctx, s.Nodes[0])
		i := slices.IndexFunc(s.Nodes, func(n *launch.Node) bool { return n.ID == name })
		if i < 0 {
			return errors.Join(errors.New("the stream has no leader"), err)
		}
		leader = s.Nodes[i]
		return nil
	}); err != nil {
		return err
	}
	js, err := dialNATS(leader)
	if err != nil {
		return err
	}
	s.close = js.Conn().Close
	s.change = func(ctx context.Context, key string) error {
		_, err := increaseInNATS(ctx, js, key, "+1")
		return err
	}
	// A read could come from a replica that is behind.
	s.value = func(ctx context.Context, key string) (int64, error) { return increaseInNATS(ctx, js, key, "+0") }
	return nil
}

func increaseInNATS(ctx context.Context, js jetstream.JetStream, key, amount string) (int64, error) {
	ack, err := js.PublishMsg(ctx, &nats.Msg{Subject: "counters." + key, Header: nats.Header{"Nats-Incr": {amount}}})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(ack.Value, 10, 64)
}

func dialNATS(n *launch.Node) (jetstream.JetStream, error) {
	conn, err := nats.Connect("nats://" + n.HTTPAddr)
	if err != nil {
		return nil, err
	}
	return jetstream.New(conn)
}

// createStream returns the name of the stream's leader.
func createStream(ctx context.Context, n *launch.Node) (string, error) {
	js, err := dialNATS(n)
	if err != nil {
		return "", err
	}
	defer js.Conn().Close()
	stream, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: "counters", Subjects: []string{"counters.>"}, Replicas: 3, AllowMsgCounter: true, AllowDirect: true, MaxMsgsPerSubject: 1,
	})
	if err != nil {
		return "", err
	}
	return stream.CachedInfo().Cluster.Leader, nil
}
