package main

import (
	"context"
	"crypto/sha1"
	"fmt"
	"sync/atomic"

	"tally/bench/internal/turns"
	"tally/bench/internal/wire"
	"tally/internal/launch/load"
)

const scriptConnections = 64

// fixedWindow is the script of most rate limiters. Windows are short, so that keys expire in each
// turn.
const fixedWindow = `local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {n, redis.call('PTTL', KEYS[1])}`

// scriptWork is a load of a rate limiter. It yields one table.
type scriptWork struct {
	name, what string
	keys       int
	allNodes   bool // otherwise all connections go to the leader
}

func (w scriptWork) String() string { return w.name }

func scriptWorks() []scriptWork {
	return []scriptWork{
		{name: "keys", what: "1,000 keys through the leader", keys: groups},
		{name: "keys-all-nodes", what: "1,000 keys through all nodes", keys: groups, allNodes: true},
		{name: "hot-all-nodes", what: "one key through all nodes", keys: 1, allNodes: true},
	}
}

// scripts compares the script of a rate limiter with INCR, on three nodes of Tally and on one Redis
// that syncs each change.
func (b *bench) scripts(ctx context.Context) error {
	chosen, err := choose(scriptWorks(), b.works)
	if err != nil {
		return err
	}
	b.redisPort = true
	b.without = append(b.without, "boltdb") // the log store makes no difference between a script and INCR
	systems, err := b.tallies(ctx)
	if err != nil {
		return err
	}
	if b.hasRedis() {
		redis, err := b.redis(ctx)
		if err != nil {
			return err
		}
		systems = append(systems, redis)
	}
	sha := fmt.Sprintf("%x", sha1.Sum([]byte(fixedWindow)))
	for _, w := range chosen {
		var contenders []turns.Contender
		for _, s := range systems {
			contenders = append(contenders,
				b.limiter(w, s, "INCR", func(key string) []byte { return wire.RedisCommand("INCR", "plain:"+key) }),
				b.limiter(w, s, "script", func(key string) []byte { return wire.RedisCommand("EVALSHA", sha, "1", "limit:"+key, "1000") }))
		}
		if err := b.compare(ctx, fmt.Sprintf("%s: %s, over %d connections", w, w.what, scriptConnections), contenders); err != nil {
			return err
		}
		if err := b.profileLeader(ctx, w.name, systems[0], contenders[1]); err != nil {
			return err
		}
	}
	return nil
}

// limiter returns the contender that sends a command for the keys of w.
func (b *bench) limiter(w scriptWork, s *target, name string, command func(key string) []byte) turns.Contender {
	requests := make([][]byte, w.keys)
	for i := range requests {
		requests[i] = command(group(i))
	}
	cpu := &turns.Costs{}
	return turns.Contender{Name: s.Name + ", " + name, Costs: cpu, Turn: func(ctx context.Context) (load.Report, error) {
		ctx, cancel := context.WithCancel(ctx) // closes the connections
		defer cancel()
		leader, err := s.leader(ctx)
		if err != nil {
			return load.Report{}, err
		}
		addrs := make([]string, scriptConnections)
		for i := range addrs {
			if addrs[i] = s.Nodes[leader].RedisAddr; w.allNodes {
				addrs[i] = s.Nodes[i%len(s.Nodes)].RedisAddr
			}
		}
		for _, n := range s.Nodes { // as each instance of a program does when it starts
			c := wire.Connection{Addr: n.RedisAddr}
			if err := c.Send(ctx, wire.RedisCommand("SCRIPT", "LOAD", fixedWindow), wire.ReadRedis); err != nil {
				return load.Report{}, err
			}
		}
		return withLeaderCPU(cpu, s.Nodes[leader], func() (load.Report, int, error) {
			var sent atomic.Int64
			report, err := b.load(ctx, scriptConnections, 0, wire.Over(addrs, 1, func(number int) []byte {
				sent.Add(1)
				return requests[number%len(requests)]
			}, wire.ReadRedis))
			return report, int(sent.Load()), err
		})
	}}
}
