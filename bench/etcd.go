package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"tally/bench/internal/rig"
	"tally/bench/internal/wire"
)

// etcd starts three members of etcd with default settings.
func (b *bench) etcd(ctx context.Context) (*target, error) {
	nodes, err := b.StartEtcd(ctx, "etcd")
	if err != nil {
		return nil, err
	}
	s := &target{Name: "etcd", Nodes: nodes, Reference: true}
	s.requests = map[string]request{"increase": overGRPC("Put", putMessage), "read": overGRPC("Range", rangeMessage)}
	s.leader = func(ctx context.Context) (int, error) { return rig.EtcdLeader(ctx, nodes) }
	return s, s.await(ctx, nodes...)
}

// grpcConnections is how many connections the requests share, as in etcd's own benchmark.
const grpcConnections = 16

// rangeMessage encodes a linearizable read. The key is field 1.
func rangeMessage(key string) string { return fmt.Sprintf("\x0a%c%s", len(key), key) }

// putMessage encodes a put. The key is field 1, and the value field 2.
func putMessage(key string) string {
	const value = "12345"
	return fmt.Sprintf("\x0a%c%s\x12%c%s", len(key), key, len(value), value)
}

// overGRPC returns a request in etcd's native protocol.
func overGRPC(method string, message func(key string) string) request {
	clients := make([]http.Client, grpcConnections)
	for i := range clients {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		clients[i].Transport = transport
	}
	return func(connections int, addrs ...string) wire.Sender {
		// Each member has its share of the requests, so that one which hangs does not hold up all.
		free := make(chan string, connections*len(addrs))
		for i := range cap(free) {
			free <- addrs[i%len(addrs)]
		}
		return func(ctx context.Context, number int) error {
			addr := <-free
			defer func() { free <- addr }()
			ctx, cancel := context.WithTimeout(ctx, wire.ReplyTimeout)
			defer cancel()
			return callOverGRPC(ctx, &clients[number%len(clients)], addr, method, message(group(number%groups)))
		}
	}
}

// callOverGRPC sends an HTTP/2 request whose body is a length-prefixed protobuf message.
func callOverGRPC(ctx context.Context, client *http.Client, addr, method, message string) error {
	body := append([]byte{0, 0, 0, 0, byte(len(message))}, message...)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/etcdserverpb.KV/"+method, bytes.NewReader(body))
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
