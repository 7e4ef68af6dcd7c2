package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"tally/bench/internal/rig"
)

// etcd starts three members of etcd with default settings.
func (b *bench) etcd(ctx context.Context) (*target, error) {
	nodes, err := b.StartEtcd(ctx, "etcd")
	if err != nil {
		return nil, err
	}
	s := &target{System: rig.System{Name: "etcd", Nodes: nodes, Reference: true}, requests: map[string]request{"increase": overGRPC()}}
	s.leader = func(ctx context.Context) (int, error) { return rig.EtcdLeader(ctx, nodes) }
	return s, s.await(ctx, nodes...)
}

// grpcConnections is how many connections the requests share, as in etcd's own benchmark.
const grpcConnections = 16

// overGRPC returns a put in etcd's native protocol.
func overGRPC() request {
	clients := make([]http.Client, grpcConnections)
	for i := range clients {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		clients[i].Transport = transport
	}
	return func(connections int, addrs ...string) sender {
		// Each member has its share of the requests, so that one which hangs does not hold up all.
		free := make(chan string, connections*len(addrs))
		for i := range cap(free) {
			free <- addrs[i%len(addrs)]
		}
		return func(ctx context.Context, number int) error {
			addr := <-free
			defer func() { free <- addr }()
			ctx, cancel := context.WithTimeout(ctx, replyTimeout)
			defer cancel()
			return putOverGRPC(ctx, &clients[number%len(clients)], addr, group(number%groups))
		}
	}
}

// putOverGRPC sends an HTTP/2 request whose body is a length-prefixed protobuf message.
func putOverGRPC(ctx context.Context, client *http.Client, addr, key string) error {
	const value = "12345"
	message := fmt.Sprintf("\x0a%c%s\x12%c%s", len(key), key, len(value), value) // fields 1 and 2
	body := append([]byte{0, 0, 0, 0, byte(len(message))}, message...)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/etcdserverpb.KV/Put", bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/grpc")
	request.Header.Set("TE", "trailers")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err
	}
	if status := response.Trailer.Get("Grpc-Status"); status != "0" {
		return fmt.Errorf("gRPC status %q", status)
	}
	return nil
}
