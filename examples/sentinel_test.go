package examples

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/client"
	"tally/internal/access/identity"
	"tally/internal/launch"
	"tally/internal/system/certs"
	"tally/internal/testkit/await"
	"tally/internal/testkit/recipetest"
)

var failover = flag.Bool("failover", false, "run TestSentinelClients, which needs redis-py, and npm ci in sdk/js")

// TestSentinelClients counts with four libraries in Sentinel mode, over TLS and with a token. Their
// settings are those of docs/using/redis.md. The leader is also their first Sentinel, which
// is the worst case.
func TestSentinelClients(t *testing.T) {
	if !*failover {
		t.Skip("scripts/test.sh failover runs it")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*timeout)
	defer cancel()
	c := openSecureCluster(ctx, t)
	tuned := []string{"go-redis", "redis-py", "ioredis", "node-redis"}
	all := append([]string{"go-redis-defaults", "ioredis-defaults", "node-redis-defaults"}, tuned...)

	t.Run("lost reply", func(t *testing.T) { wantNoResending(ctx, t, all, tuned) })
	t.Run("handed over", func(t *testing.T) {
		c.countDuring(ctx, t, all, func(leader *launch.Node) {
			await.True(t, "another leader", func() bool {
				status, err := c.client.TransferLeadership(ctx, "")
				return err == nil && status.Leader != nil && status.Leader.ID != leader.ID
			})
		})
	})
	t.Run("frozen", func(t *testing.T) {
		c.countDuring(ctx, t, tuned, func(leader *launch.Node) {
			c.check(leader.Process.Signal(syscall.SIGSTOP))
			t.Cleanup(func() { c.check(leader.Process.Signal(syscall.SIGCONT)) })
		})
	})
	t.Run("started without a leader", func(t *testing.T) { wantStartWithoutLeader(ctx, t) })
	t.Run("killed", func(t *testing.T) {
		c.countDuring(ctx, t, all, func(leader *launch.Node) { c.check(leader.Kill()) })
	})
}

// wantStartWithoutLeader lets the first attempt of node-redis to find the master fail, as during an
// election. Its setting against resending also limits these attempts.
func wantStartWithoutLeader(ctx context.Context, t *testing.T) {
	c := openSecureCluster(ctx, t)
	node := c.nodes[c.master(ctx, t)]
	door, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = door.Close() })
	go func() {
		if first, err := door.Accept(); err == nil {
			_ = first.Close()
		}
		for near, err := door.Accept(); err == nil; near, err = door.Accept() {
			if far, err := net.Dial("tcp", node.RedisAddr); err == nil {
				go new(replyLoser).relay(near, far)
			}
		}
	}()
	send := c.connect(ctx, t, "node-redis", []string{door.Addr().String()})
	await.True(t, "the first increase", func() bool { return len(send(ctx, "started")) > 0 })
}

// secureCluster has three nodes with TLS and tokens.
type secureCluster struct {
	*cluster
	token string
	tls   *tls.Config
}

// openSecureCluster calls each function of prepare for each node, before the node starts.
func openSecureCluster(ctx context.Context, t *testing.T, prepare ...func(*secureCluster, *launch.Node)) *secureCluster {
	c := &secureCluster{cluster: newCluster(ctx, t), tls: &tls.Config{RootCAs: x509.NewCertPool()}}
	secret := filepath.Join(c.dir, "secret")
	c.check(os.WriteFile(secret, []byte(strings.Repeat("s", identity.SecretBytesMin)), 0o600))
	key, err := identity.ReadSecret(secret)
	c.check(err)
	c.token, err = identity.Mint(key, identity.Claims{User: "ann", Role: identity.RoleAdmin, Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
	c.check(err)
	c.check(certs.Make(c.dir, []string{"n1", "n2", "n3"}, []string{"127.0.0.1"}))
	ca, err := os.ReadFile(certs.CAFile(c.dir))
	c.check(err)
	c.tls.RootCAs.AppendCertsFromPEM(ca)
	for _, n := range c.nodes {
		n.Command = append(n.Command, "--identity", "jwt", "--jwt-secret-file", secret,
			"--http-tls-cert", certs.CertFile(c.dir, n.ID), "--http-tls-key", certs.KeyFile(c.dir, n.ID))
		for _, f := range prepare {
			f(c, n)
		}
		c.check(n.Start())
		c.urls = append(c.urls, "https://"+n.HTTPAddr)
	}
	if c.client, err = client.New(c.urls, client.WithTimeout(timeout), client.WithToken(c.token), client.WithCAFile(certs.CAFile(c.dir))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.check(c.client.Close()) })
	return c
}

// master waits until all nodes name the leader, and returns its index.
func (c *secureCluster) master(ctx context.Context, t *testing.T) (leader int) {
	for _, n := range c.nodes {
		sentinel := redis.NewSentinelClient(&redis.Options{Addr: n.RedisAddr, Password: c.token, TLSConfig: c.tls})
		await.True(t, n.ID+" to name the leader", func() bool {
			named := strings.Join(sentinel.GetMasterAddrByName(ctx, "any").Val(), ":")
			leader = slices.IndexFunc(c.nodes, func(n *launch.Node) bool { return n.RedisAddr == named })
			return leader >= 0 && c.nodes[leader].ID == c.leader(ctx).ID
		})
		c.check(sentinel.Close())
	}
	return leader
}

// countDuring checks that each kind of client counts again after a fault of the leader, and that no
// acknowledged change is lost. It logs the longest pauses, which depend on the machine.
func (c *secureCluster) countDuring(ctx context.Context, t *testing.T, kinds []string, fault func(leader *launch.Node)) {
	var addrs []string
	first := c.master(ctx, t)
	for _, n := range slices.Concat(c.nodes[first:], c.nodes[:first]) {
		addrs = append(addrs, n.RedisAddr)
	}
	var all []*increases
	var running sync.WaitGroup
	var stop atomic.Bool
	defer stop.Store(true)
	for _, kind := range kinds {
		one := &increases{key: t.Name() + "/" + kind, send: c.connect(ctx, t, kind, addrs)}
		all = append(all, one)
		running.Go(func() {
			var last time.Time
			var pause time.Duration
			pace := time.Tick(20 * time.Millisecond) // leaves CPU time for the clients that still start
			for ; !stop.Load() && !t.Failed() && ctx.Err() == nil; <-pace {
				before := one.last.Load()
				if one.add(t, before, one.send(ctx, one.key)); one.last.Load() == before {
					continue
				}
				if before > 0 {
					pause = max(pause, time.Since(last))
				}
				last = time.Now()
			}
			t.Logf("%s: the longest pause was %.1f s", kind, pause.Seconds())
		})
	}
	awaitMore(t, all)
	fault(c.nodes[c.master(ctx, t)])
	awaitMore(t, all)
	stop.Store(true)
	running.Wait()
	for _, one := range all {
		reading, err := c.client.Get(ctx, one.key)
		if err != nil {
			t.Fatal(err)
		}
		one.check(t, reading.Counters[0].Value)
	}
}

// connect starts a client, and returns the function that increases a key with it.
func (c *secureCluster) connect(ctx context.Context, t *testing.T, kind string, addrs []string) func(context.Context, string) []int64 {
	arguments := append([]string{certs.CAFile(c.dir), c.token}, addrs...)
	var ask func(string) string
	switch kind {
	case "go-redis", "go-redis-defaults":
		options := &redis.FailoverOptions{MasterName: "shop", SentinelAddrs: addrs, Password: c.token, SentinelPassword: c.token, TLSConfig: c.tls}
		if kind == "go-redis" {
			options.DialTimeout, options.ReadTimeout, options.MaxRetries, options.DialerRetries = time.Second, time.Second, -1, 1
		}
		counting := redis.NewFailoverClient(options)
		t.Cleanup(func() { _ = counting.Close() })
		return func(ctx context.Context, key string) []int64 { return acknowledged(counting.Incr(ctx, key)) }
	case "redis-py":
		ask = recipetest.Start(ctx, t, pythonWithDjango(ctx, t), append([]string{"testdata/sentinel.py"}, arguments...)...)
	default:
		ask = recipetest.Start(ctx, t, "node", append([]string{"testdata/sentinel.mjs", kind}, arguments...)...)
	}
	return func(_ context.Context, key string) []int64 {
		if value, err := strconv.ParseInt(ask(key), 10, 64); err == nil {
			return []int64{value}
		}
		return nil
	}
}
