package redisapi_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/state/draft"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/need"
	"tally/server"
)

// runCluster runs a scenario with three nodes that serve Redis clients, in virtual time.
func runCluster(t *testing.T, o clustertest.Options, scenario func(t *testing.T, c *clustertest.Cluster)) {
	configure := o.Configure
	o.Configure = func(c *server.Config) {
		if c.RedisAddr = c.NodeID + ":6381"; configure != nil {
			configure(c)
		}
	}
	clustertest.Run(t, o, scenario)
}

func connect(t *testing.T, c *clustertest.Cluster, n *clustertest.Node) *client {
	conn, err := c.Network().Host("client").Dial(t.Context(), n.ID+":6381")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &client{t, conn, bufio.NewReader(conn)}
}

func follower(c *clustertest.Cluster) *clustertest.Node { return c.Others(c.WaitLeader())[0] }

// delay makes commits take virtual time, so that concurrent requests overlap.
func delay(c *clustertest.Cluster) {
	for _, from := range c.Nodes() {
		for _, to := range c.Others(from) {
			c.Delay(from, to, time.Millisecond)
		}
	}
}

// send sends commands whose words may have any bytes, in one pipeline, and returns their replies.
func (c *client) send(commands ...[]string) string {
	var encoded strings.Builder
	for _, words := range commands {
		fmt.Fprintf(&encoded, "*%d\r\n", len(words))
		for _, word := range words {
			fmt.Fprintf(&encoded, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	if _, err := io.WriteString(c, encoded.String()); err != nil {
		return "closed"
	}
	replies := make([]string, len(commands))
	for i := range replies {
		replies[i] = c.reply()
	}
	return strings.Join(replies, " | ")
}

func (c *client) call(words ...string) string { return c.send(words) }

// expect sends commands as do does. In want, "..." stands for any text.
func (c *client) expect(commands, want string) {
	c.t.Helper()
	c.check(c.do(commands), want)
}

func (c *client) check(got, want string) {
	c.t.Helper()
	if !counter.Pattern(strings.Split(want, "...")).Match(got) {
		c.t.Errorf("got  %.600s\nwant %s", got, want)
	}
}

// admit takes one of ARGV[1] places, and returns its number, or 0 if none is left.
const admit = `local n = tonumber(redis.call('GET', KEYS[1]) or 0)
if n >= tonumber(ARGV[1]) then return 0 end
return redis.call('INCR', KEYS[1])`

func TestCommandsOfACluster(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, follower(cluster))
		long := strings.Repeat("k", 4096)
		for _, test := range [][2]string{
			{"INCRBY a 1\nEXPIRE a 60 NX\nEXPIRE a 90 NX\nTTL a", "1 | 1 | 0 | 60"},
			{"MULTI\nSET c 0 EX 60 NX\nINCR c\nEXEC\nMULTI\nSET c 0 EX 60 NX\nINCR c\nTTL c\nEXEC", "... | [OK 1] | ... | [null 2 60]"},
			{"MULTI\nHINCRBY h a 1\nEXPIRE h 60\nEXEC\nHINCRBY h b 1\nHDEL h a\nTTL h", "... | [1 1] | 1 | 1 | 60"},
			{"MULTI\nHGETALL h\nDEL h\nEXEC", `... | [["b" "1"] 1]`},
			{"HINCRBY h a 1\nSET h 1\nHGETALL h\nTYPE h", `1 | OK | ["value" "1"] | string`},
			{"SET k 20\nINCREX k BYINT -1 LBOUND 0 UBOUND 10\nINCREX new LBOUND 10 SATURATE", "OK | [20 0] | [10 10]"},
			{"HSET g a 1\nGETDEL g\nGETSET g 1\nHLEN g", "1 | -WRONGTYPE ... | -WRONGTYPE ... | 1"},
			{"MULTI\nSET x 1\nRENAME none y\nEXEC\nEXISTS x", "... | -EXECABORT no such key | 0"},
			{"SET k 1 PX 9007199254740991\nPEXPIRETIME k", "OK | 253402300799999"},
			{"SELECT 1\nINCR a\nINCR " + long + "\nDBSIZE\nKEYS a*\nINFO keyspace\nSELECT 0", `OK | 1 | 1 | 2 | ["a"] | "# Keyspace\r\ndb0:keys=6,expires=3,avg_ttl=0\r\ndb1:keys=2,expires=0,avg_ttl=0\r\n" | OK`},
			{"INCRBYFLOAT n 9007199254740993.0\nINCRBYFLOAT n 0.5\nINCRBYFLOAT n 1.00000000000000005\nINCRBYFLOAT n 1e-999999999\nINCRBYFLOAT n 1e19\nINCRBYFLOAT n 9223372036854775807\nGET n",
				`"9007199254740993"` + strings.Repeat(" | -ERR value is not an integer...", 4) + ` | -ERR ... overflow | "9007199254740993"`},
			{"HRANDFIELD g -1001\nHRANDFIELD g -1000\nHELLO 3\nHRANDFIELD g 1 WITHVALUES\nHELLO 2", `-ERR ... at least -1000... | ["a" ... "a"] | ... | [["a" "1"]] | ...`},
			{"MULTI\n" + strings.Repeat("HRANDFIELD g -1000 WITHVALUES\n", 80) + "EXEC", "... | -EXECABORT a reply may have at most 1 MiB..."},
			{"INCR k" + long, "-ERR the key has 4097 bytes; at most 4096 are allowed"},
			{"HSET f " + long + " 1", "-ERR the field has 4096 characters; at most 128 are allowed"},
			{"DEL" + strings.Repeat(" a", 1001), "-ERR DEL may name at most 1000 keys"},
			{"MSET" + strings.Repeat(" a 1", 1001), "-ERR MSET may name at most 1000 keys"},
			{"INCR a@TOPIC#b", `-ERR keys like "a@TOPIC#b" have no fields here (--refuse-groups); use another key`},
			{"AUTH secret\nECHO x\nTIME\nCONFIG GET data*", `OK | "x" | ["9466..." "..."] | ["databases" "16"]`},
		} {
			c.expect(test[0], test[1])
		}
		_, _ = io.WriteString(c, "\r\n*-3\r\nPING\n  SET \"a\\x00 b\" '7'\r\n")
		c.check(c.reply()+c.reply()+c.call("GET", "a\x00 b"), `PONGOK"7"`)
		_, _ = io.WriteString(c, "*3\r\n$3\r\nSET\r\n$536870912\r\n")
		c.check(c.reply(), "-ERR Protocol error: ... at most 65536 bytes ... keys of up to 4096 bytes...")
	})
}

func TestListsOfKeysAreBounded(t *testing.T) {
	need.Slow(t)
	backend := newMemory()
	for batch := range 101 {
		var m counter.Mutation
		for i := range 1000 {
			m.Operations = append(m.Operations, counter.Operation{Kind: counter.Set, Group: fmt.Sprintf("%03d:%d", batch, i), Counters: []counter.Counter{{Key: "value"}}})
		}
		if _, err := backend.Propose(t.Context(), &m); err != nil {
			t.Fatal(err)
		}
	}
	addr, _ := start(t, backend)
	const refusal = "-ERR KEYS examines at most 100000 keys, and returns at most 10000; ..."
	dial(t, addr).expect("SELECT 1\nRANDOMKEY", "OK | "+refusal)
	dial(t, addr).expect("KEYS *none\nKEYS 0*\nKEYS 100:99[89]", refusal+" | "+refusal+` | ["100:998" "100:999"]`)
}

func TestKeysExpireOnTime(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, cluster.WaitLeader()) // a follower would wait for commits, while time passes
		for range 5 {                                  // at different distances from the leader's removal of expired counters
			c.expect("SET k 1 PX 30\nHSET h a 1\nPEXPIRE h 30\nGET k\nHINCRBY h b 1", `OK | 1 | 1 | "1" | 1`)
			time.Sleep(29 * time.Millisecond)
			c.expect("EXISTS k h\nPTTL h", "2 | 1")
			time.Sleep(time.Millisecond)
			c.expect("GET k\nHGETALL h", "null | []")
		}
	})
}

func TestWatch(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		a, b := connect(t, cluster, cluster.Node("n1")), connect(t, cluster, cluster.Node("n2"))
		const buy = "MULTI\nDECR s\nEXEC"
		a.expect("SET s 1\nWATCH s\nGET s", `OK | OK | "1"`)
		b.expect("WATCH s\nGET s\n"+buy, `OK | "1" | OK | QUEUED | [0]`)
		a.expect(buy+"\n"+buy, "OK | QUEUED | null | OK | QUEUED | [-1]")

		a.expect("WATCH s", "OK")
		b.expect("INCR s\nDECR s", "0 | -1")
		a.expect(buy, "... | null")

		a.expect("SET s 1 PX 50\nWATCH s", "OK | OK")
		time.Sleep(50 * time.Millisecond)
		a.expect(buy, "... | null")

		a.expect("WATCH s", "OK")
		b.expect("INCR s", "1")
		a.expect("GET s", `"1"`)
		b.expect("DEL s", "1")
		a.expect(buy, "... | null")

		// A client may ignore the error of WATCH.
		a.expect("WATCH "+strings.Repeat("k", 5000)+"\n"+buy+"\nEXISTS s", "-ERR ... | OK | QUEUED | -EXECABORT ... | 0")
		var many strings.Builder
		for i := range 1000 {
			fmt.Fprint(&many, " ", i)
		}
		a.expect("WATCH"+many.String()+"\nWATCH s\nUNWATCH\n"+buy, "OK | -ERR a connection may watch at most 1000 keys... | OK | OK | QUEUED | [-1]")
	})
}

// Scripts, WATCH and plain changes share one key. Each must get a number of its own, and none may
// wait for long.
func TestHotKey(t *testing.T) {
	const clients, calls = 24, 25
	for _, kinds := range []int{1, 2, 3} {
		registries := map[string]*prometheus.Registry{}
		options := clustertest.Options{Configure: func(c *server.Config) {
			c.Metrics = prometheus.NewRegistry()
			registries[c.NodeID] = c.Metrics
		}}
		runCluster(t, options, func(t *testing.T, cluster *clustertest.Cluster) {
			delay(cluster)
			var mu sync.Mutex
			var numbers []int
			var all sync.WaitGroup
			for i := range clients {
				c := connect(t, cluster, cluster.Nodes()[i/3%3])
				all.Go(func() {
					for range calls {
						began, reply := time.Now(), ""
						switch i % kinds {
						case 0:
							reply = c.call("EVAL", "local n = (redis.call('GET', 'k') or 0) + 1; redis.call('SET', 'k', n); return n", "0")
						case 1:
							reply = c.do("INCR k")
						default:
							old, _ := strconv.Atoi(strings.Trim(strings.TrimPrefix(c.do("WATCH k\nGET k"), "OK | "), `"`))
							began = time.Now() // a read on a follower has its own delays
							if reply = strconv.Itoa(old + 1); strings.HasSuffix(c.do("MULTI\nSET k "+reply+"\nEXEC"), "null") {
								continue
							}
						}
						number, err := strconv.Atoi(reply)
						if took := time.Since(began); err != nil || took > 60*time.Millisecond {
							t.Errorf("client %d of %d kinds got %s after %v", i, kinds, reply, took)
						}
						mu.Lock()
						numbers = append(numbers, number)
						mu.Unlock()
					}
				})
			}
			all.Wait()
			slices.Sort(numbers)
			for i, number := range numbers {
				if number != i+1 {
					t.Fatalf("with %d kinds, the numbers are %v", kinds, numbers)
				}
			}
			conflicts := metrictest.Value(t, registries[cluster.WaitLeader().ID], "tally_cluster_transaction_conflicts_total")
			if kinds == 1 && conflicts > 1 || conflicts > clients*calls {
				t.Errorf("with %d kinds, there were %v conflicts", kinds, conflicts)
			}
			cluster.WaitAgree()
		})
	}
}

func TestLimitHoldsWhileLeadersDie(t *testing.T) {
	const limit = 300
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		delay(cluster)
		var admitted atomic.Int64
		var all sync.WaitGroup
		for i := range 6 {
			all.Go(func() {
				for id, attempt := newUUIDv7(), i; ; attempt++ {
					conn, err := cluster.Network().Host("client").Dial(t.Context(), fmt.Sprintf("n%d:6381", 1+attempt%3))
					if err != nil {
						continue
					}
					_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
					reply := (&client{t, conn, bufio.NewReader(conn)}).call("TALLY.ONCE", id, "EVAL", admit, "1", "k", strconv.Itoa(limit))
					_ = conn.Close()
					if number, err := strconv.Atoi(reply); reply == "0" {
						return
					} else if err == nil && number > 0 {
						admitted.Add(1)
						id = newUUIDv7()
					}
				}
			})
		}
		for _, at := range []int64{50, 150} {
			cluster.WaitFor("progress", func() bool { return admitted.Load() >= at })
			leader := cluster.WaitLeader()
			leader.Crash()
			cluster.WaitLeader()
			leader.Start()
		}
		if all.Wait(); admitted.Load() != limit {
			t.Errorf("%d were admitted", admitted.Load())
		}
		cluster.WaitAgree()
	})
}

// A leader that is cut off must not answer from its state, nor from effects that are not committed.
// A change gets UNKNOWN or TRYAGAIN, depending on whether its batch has reached the log.
func TestNoReplyBeforeCommit(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		leader := cluster.WaitLeader()
		writer, reader, skipper := connect(t, cluster, leader), connect(t, cluster, leader), connect(t, cluster, leader)
		cluster.Isolate(leader)
		var all sync.WaitGroup
		all.Go(func() { writer.expect("GETSET k 1", "-...") })
		time.Sleep(time.Millisecond)
		all.Go(func() { skipper.expect("SETNX k 2", "-...") })
		reader.check(reader.call("EVAL_RO", "return redis.call('GET', 'k')", "0"), "-TRYAGAIN ...")
		all.Wait()
	})
}

func TestScriptsOnOtherNodes(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		leader := cluster.WaitLeader()
		a, b := connect(t, cluster, cluster.Others(leader)[0]), connect(t, cluster, cluster.Others(leader)[1])
		sha := strings.Trim(a.call("SCRIPT", "LOAD", admit), `"`)
		run, once := "EVALSHA "+sha+" 1 k 9", "TALLY.ONCE "+newUUIDv7()+" "
		b.expect(once+run+"\nSCRIPT EXISTS none "+sha, "1 | [0 1]")
		leader.Crash()
		cluster.WaitLeader()
		a.expect(run, "2")
		a.expect("SCRIPT FLUSH", "OK")
		b.expect("INCR k\n"+run+"\nINCR k\n"+once+run, "3 | -NOSCRIPT ... | 4 | 1")

		// NOSCRIPT is not remembered, and EVAL is the same request.
		id := newUUIDv7()
		b.expect("TALLY.ONCE "+id+" "+run, "-NOSCRIPT ...")
		b.check(b.call("TALLY.ONCE", id, "EVAL", admit, "1", "k", "9"), "5")
		a.expect("TALLY.ONCE "+id+" "+run+"\nTALLY.ONCE "+id+" GETDEL k\nGET k", `5 | -ERR the idempotency key belongs to ... | "5"`)
	})
}

func TestFailedScriptsChangeNothing(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, follower(cluster))
		for source, want := range map[string]string{
			"error('no')":       "user_script:1: no script: ...",
			"while true do end": "a script may take at most 500000 steps; nothing was changed",
			"for i = 1, 1000 do pcall(redis.call, 'GET', i) end":  "... at most 1000 keys; nothing was changed",
			"for i = 1, 1000 do pcall(redis.call, 'INCR', 1) end": "... at most 1000 changes; nothing was changed",
			"return string.rep('x', 2^20)":                        "a reply may have at most 1 MiB...",
			"redis.call('EVAL', 'return 1', 0)":                   "This Redis command is not allowed from script ...",
		} {
			other := []string{"INCRBY", "other", "0"}
			c.check(c.send(other, []string{"EVAL", "redis.call('INCR', 'k') " + source, "0"}, other, []string{"EXISTS", "k"}), "0 | -ERR "+want+" | 0 | 0")
		}
		c.check(c.call("TALLY.ONCE", newUUIDv7(), "EVAL", "return string.rep('x', 5000)", "0"), "-ERR ... with TALLY.ONCE at most 4 KiB more ...")

		// The scripts of MULTI share their limits. A pipeline is executed in parts.
		long := []string{"EVAL", "for i = 1, 3e5 do end return redis.call('INCR', 'k')", "0"}
		c.check(c.send([]string{"MULTI"}, long, long, long, []string{"EXEC"}), "... | -EXECABORT the scripts of a transaction may take at most 500000 steps ...")
		c.check(c.send(long, long, long), "1 | 2 | 3")
	})
}

func TestPatternsOfHSCANCountByTheirWork(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		const source = "local n = 0 for i = 1, ARGV[2] do n = n + #redis.call('HSCAN', KEYS[1], 0, 'MATCH', ARGV[1])[2] / 2 end return n"
		c := connect(t, cluster, follower(cluster))
		for i := range counter.GroupCountersMax {
			c.call("HSET", "short", fmt.Sprintf("day:%d:requests", i), "1")
			c.call("HSET", "long", fmt.Sprint(strings.Repeat("b", 120), i), "1")
		}
		c.check(c.call("EVAL", source, "1", "short", "*:requests", "400"), "8000")
		c.check(c.call("EVAL", source, "1", "long", strings.Repeat("b", 119)+"c*", "4000"), "0")
		c.check(c.call("EVAL", source, "1", "long", "*["+strings.Repeat("a", 1000)+"]", "10"), "-ERR a script may take at most 500000 steps...")
	})
}

func TestProgramsAreCheckedAgainstTheToken(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("s", identity.SecretBytesMin)), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	mint := func(claims identity.Claims) string { // virtual time begins in 2000
		claims.User, claims.Issued, claims.Expires = "ann", time.Unix(0, 0), time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)
		token, err := identity.Mint(key, claims)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	runCluster(t, clustertest.Options{
		Configure: func(c *server.Config) { c.Identity, c.JWTSecretFile = server.IdentityJWT, secret },
		Header:    map[string]string{"Authorization": "Bearer " + mint(identity.Claims{Role: identity.RoleAdmin})},
	}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, follower(cluster))
		c.expect("AUTH "+mint(identity.Claims{Role: identity.RoleUser, Groups: []string{"*"}}), "OK")
		c.check(c.call("EVAL", "return 1", "0"), "-NOPERM users under rules may only read...")
		c.expect("SCRIPT FLUSH\nGETSET k 1\nDBSIZE", "-NOPERM ... | -NOPERM ... | -NOPERM ...")
		c.expect("AUTH "+mint(identity.Claims{Role: identity.RoleService})+"\nGETSET k 1", "OK | null")
		for _, claims := range []identity.Claims{
			{Role: identity.RoleUser, Groups: []string{"*"}}, {Role: identity.RoleService, Groups: []string{"rl:*"}}, {Role: identity.RoleService, May: []identity.Verb{identity.List}},
		} {
			c.expect("AUTH "+mint(claims)+"\nSELECT 1\nFLUSHDB\nSELECT 0", "OK | OK | -NOPERM ... | OK")
		}
		c.expect("AUTH "+mint(identity.Claims{Role: identity.RoleService, May: []identity.Verb{identity.Delete}})+"\nSELECT 1\nFLUSHDB\nSELECT 0", "OK | OK | OK | OK")

		c.expect("AUTH "+mint(identity.Claims{Role: identity.RoleService, Groups: []string{"rl:*"}, May: []identity.Verb{identity.Increase}}), "OK")
		for command, want := range map[string]string{
			"'INCR', 'rl:\\255'":                  "1",
			"'INCR', 'k'":                         `-NOPERM the token is not for the key "k"; add the key to its claim "groups"...`,
			"'GET', 'rl:a'":                       "-NOPERM this needs the permission read...",
			"'DECR', 'rl:a'":                      "-NOPERM this needs the permission decrease...",
			"'EXPIRE', 'rl:none', 10":             "-NOPERM this needs the permission delete...",
			"'SETNX', 'k', 1":                     "-NOPERM ...",
			"'RENAME', 'k', 'rl:a'":               "-NOPERM ...",
			"'COPY', 'k', 'rl:a'":                 "-NOPERM ...",
			"'HGETDEL', 'rl:a', 'FIELDS', 1, 'a'": "-NOPERM ...",
		} {
			c.check(c.call("EVAL", "return redis.call("+command+")", "0"), want)
		}

		c.expect("AUTH "+mint(identity.Claims{Role: identity.RoleService, May: []identity.Verb{identity.Decrease}}), "OK")
		c.expect("INCREX k BYINT -2 LBOUND 0 SATURATE\nINCREX k BYINT -2 LBOUND 0 SATURATE\nSET k 9", "[0 -1] | [0 0] | -NOPERM ...")

		// Only a caller that may write can store a reply.
		once := func(id string, echoed int, command ...string) string {
			c.send([]string{"MULTI"}, []string{"ECHO", strings.Repeat("x", echoed)}, command)
			return c.call("TALLY.ONCE", id, "EXEC")
		}
		for _, reader := range []identity.Claims{{Role: identity.RoleService, May: []identity.Verb{identity.Read}}, {Role: identity.RoleService, Groups: []string{}}} {
			c.expect("AUTH "+mint(reader), "OK")
			id := newUUIDv7()
			for _, command := range []string{"HRANDFIELD", "GETDEL", "HRANDFIELD"} { // a stored key would refuse another command
				if got := once(id, 1, command, "none"); strings.Contains(got, "idempotency key") {
					t.Errorf("%+v: got %s", reader, got)
				}
			}
		}
		c.expect("AUTH "+mint(identity.Claims{Role: identity.RoleService}), "OK")
		c.check(once(newUUIDv7(), 60_000, "INCR", "n"), `["xxx..." 1]`)
	})
}

func TestBelowLevel4(t *testing.T) {
	runCluster(t, clustertest.Options{Configure: func(c *server.Config) {
		if c.NodeID == "n3" {
			c.HighestLevel = 3
		}
	}}, func(t *testing.T, cluster *clustertest.Cluster) {
		const tooLow = "-ERR this needs cluster level 4, and the cluster uses level 3; nothing was changed; ... tally cluster level raise"
		n1, n3 := cluster.Node("n1"), cluster.Node("n3")
		c := connect(t, cluster, n1)
		for _, command := range []string{"GET k", "INCR k", "EVAL return 0", "WATCH k", "SCAN 0", "KEYS *", "RANDOMKEY", "DBSIZE", "FLUSHALL", "TALLY.ONCE " + newUUIDv7() + " INCR k"} {
			c.expect(command, tooLow)
		}
		c.expect("UNWATCH\nPING\nHELLO\nINFO\nMULTI\nPING\nINCR k\nEXEC", `OK | PONG | ["server" ...] | "# Server..." | OK | QUEUED | `+tooLow+" | -EXECABORT ...")
		c.expect("READONLY\nGET k", "OK | "+tooLow)

		// Without a leader, n1 cannot know whether the level has risen.
		cluster.Isolate(n1)
		c.expect("GET k\nDBSIZE", "null | 0")
		connect(t, cluster, n1).expect("GET k", "-TRYAGAIN ...")
		connect(t, cluster, n1).expect("INCR k", "-TRYAGAIN ...")
		cluster.Heal()

		n3.Configure(func(c *server.Config) { c.HighestLevel = 4 })
		n3.Restart()
		cluster.WaitFor("level 4", func() bool {
			_, _ = cluster.WaitLeader().Process().Cluster().ChangeLevel(t.Context(), false) // it fails until n3 has answered
			level, _ := n1.Machine().ActiveLevel()
			return level == 4
		})
		connect(t, cluster, n1).expect("INCR k", "1")
		n1.Restart()
		connect(t, cluster, n1).expect("GET k", `"1"`)
	})
}

// The common forms of SET and EXPIRE are operations, so the leader runs no program for them.
func TestPlainCommandsNeedNoProgram(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, follower(cluster))
		once := "TALLY.ONCE " + newUUIDv7()
		c.expect("MULTI\nINCR a\nEXPIRE none 60\nEXEC\nMULTI\nINCR a\nEXPIRE none 60\n"+once+" EXEC", "... | [1 0] | ... | [2 0]")

		cluster.WaitLeader().Process().Cluster().Interpret(func(*draft.Transaction) (draft.Program, *counter.Error) {
			return nil, counter.Errorf(counter.InvalidRequest, "no programs")
		})
		once = "TALLY.ONCE " + newUUIDv7()
		for _, test := range [][2]string{
			{"GETDEL a", "-ERR no programs"},
			{"INCR a\nEXPIRE a 60\nEXPIRE none 60\nTTL a\nSET a 1\nTTL a", "3 | 1 | 0 | 60 | OK | -1"},
			{"SET a 2 NX EX 60\nSET b 2 NX PX 60000\nMGET a b\nTTL b", `null | OK | ["1" "2"] | 60`},
			{"MULTI\nHSET h a 1 z 2\nPEXPIRE h 60000\nEXEC\nHGETALL h\nTTL h", `... | [2 1] | ["a" "1" "z" "2"] | 60`},
			{once + " EXPIRE h 90\n" + once + " EXPIRE h 90\nHDEL h z\nTTL h", "1 | 1 | 1 | 90"},
			{"SET h 7 NX\nSET h 3 EX 30\nHGETALL h\nTTL h", `null | OK | ["value" "3"] | 30`},
		} {
			c.expect(test[0], test[1])
		}
		cluster.WaitAgree()
	})
}
