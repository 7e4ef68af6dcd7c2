package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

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
		requests: map[string]request{"increase": func(connections int, addrs ...string) sender {
			return over(addrs, connections, func(number int) []byte {
				return fmt.Appendf(nil, "HINCRBY %s likes 1\r\n", group(number%groups))
			}, readRedis)
		}},
	}
	return s, s.await(ctx, nodes...)
}

// redisCommand returns the bytes that client libraries send for a command.
func redisCommand(words ...string) []byte {
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	return command
}

// readRedis reads a reply, which must be an integer, a string, or an array of them. Null and an
// empty array are errors, because they would mean that a read has found nothing.
func readRedis(r *bufio.Reader) error {
	line, err := r.ReadString('\n')
	if err != nil {
		return err
	}
	switch length, _ := strconv.Atoi(strings.TrimSpace(line[1:])); {
	case line[0] == ':':
	case line[0] == '$' && length >= 0:
		_, err = r.Discard(length + len("\r\n"))
	case line[0] == '*' && length > 0:
		for i := 0; i < length && err == nil; i++ {
			err = readRedis(r)
		}
	default:
		err = fmt.Errorf("redis: %s", strings.TrimSpace(line))
	}
	return err
}

// usedMemory returns the bytes that Redis has allocated.
func usedMemory(ctx context.Context, n *launch.Node) (bytes float64, err error) {
	ctx, cancel := context.WithCancel(ctx) // closes the connection
	defer cancel()
	c := connection{addr: n.RedisAddr}
	err = c.send(ctx, []byte("INFO memory\r\n"), func(r *bufio.Reader) error {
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
