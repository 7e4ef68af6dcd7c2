package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"tally/bench/internal/wire"
	"tally/internal/launch"
)

func (b *bench) hasRedis() bool { return b.wants("redis") && installed("redis-server", "redis-server") }

// redis starts one Redis that syncs each change. It replicates nothing.
func (b *bench) redis(ctx context.Context) (*target, error) {
	nodes, err := b.NewNodes(1)
	if err != nil {
		return nil, err
	}
	nodes[0].RedisAddr = nodes[0].HTTPAddr // it has only one port
	_, port, err := net.SplitHostPort(nodes[0].HTTPAddr)
	if err != nil {
		return nil, err
	}
	if err := b.Launch(nodes[0],
		"redis-server", "--port", port, "--bind", "127.0.0.1", "--dir", filepath.Dir(nodes[0].DataDir),
		"--appendonly", "yes", "--appendfsync", "always", "--save", "",
	); err != nil {
		return nil, err
	}
	s := &target{
		Name: "redis, one node", Nodes: nodes,
		leader: func(context.Context) (int, error) { return 0, nil },
		requests: map[string]request{"increase": func(connections int, addrs ...string) wire.Sender {
			return wire.Over(addrs, connections, func(number int) []byte {
				return fmt.Appendf(nil, "HINCRBY %s likes 1\r\n", group(number%groups))
			}, wire.ReadRedis)
		}},
	}
	return s, s.await(ctx, nodes...)
}

// usedMemory returns the bytes that Redis has allocated.
func usedMemory(ctx context.Context, n *launch.Node) (bytes float64, err error) {
	ctx, cancel := context.WithCancel(ctx) // closes the connection
	defer cancel()
	c := wire.Connection{Addr: n.RedisAddr}
	err = c.Send(ctx, []byte("INFO memory\r\n"), func(r *bufio.Reader) error {
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return err
			}
			if value, found := strings.CutPrefix(line, "used_memory:"); found {
				bytes, err = strconv.ParseFloat(strings.TrimSpace(value), 64)
				return err
			}
		}
	})
	return bytes, err
}
