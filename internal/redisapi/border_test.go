package redisapi_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/redisapi"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
	"tally/server"
)

// unsupportedOf returns the series of the metric, by command and reason.
func unsupportedOf(t *testing.T, registry *prometheus.Registry) map[string]int {
	counts := map[string]int{}
	for name, value := range metrictest.All(t, registry) {
		if labels, found := strings.CutPrefix(name, "tally_redis_unsupported_total "); found && value > 0 {
			counts[labels] = int(value)
		}
	}
	return counts
}

func TestUnsupportedCommandsAreCounted(t *testing.T) {
	registry := prometheus.NewRegistry()
	runCluster(t, clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.Metrics = registry }}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, cluster.WaitLeader())
		full := "HSET h"
		for i := range counter.GroupCountersMax {
			full += fmt.Sprintf(" %d 1", i)
		}
		c.do("ZADD z 1 a\nzadd z 1 b\nSETEX k 60 i:1;\nTALLY.ONCE " + newUUIDv7() + " SET k text\nINCRBYFLOAT k 0.5\nINCREX k BYFLOAT 1\n" +
			full + "\nHINCRBY h more 1\nGET k\nHSETNX h more 1\nMULTI\nHSET h more 1\nEXEC\nMULTI\nKEYS *\nDISCARD")
		c.call("EVAL", "redis.pcall('lpush', 'l', 1) redis.pcall('HSET', 'g', 'tokens', 0.5)", "0")
		c.call("EVAL", "return cmsgpack.pack(1)", "0")
		c.do("INCR " + strings.Repeat("k", counter.RedisKeyBytesMax+1) + "\nDECR a@TOPIC#b")
		// Redis refuses these, too, or clients expect that it may.
		c.do("INCRBY k x\nEXPIRE k 1.5\nGET\nRENAME none k\nCLIENT MAINT_NOTIFICATIONS ON\nHELLO 4")
		want := map[string]int{
			"ZADD command": 2, "SETEX value": 1, "SET value": 1, "INCRBYFLOAT value": 1, "INCREX option": 1, "HINCRBY field": 1,
			"HSETNX field": 1, "EXEC field": 1, "KEYS command": 1, "LPUSH command": 1, "HSET value": 1,
			"EVAL limit": 1, "INCR key": 1, "DECR key": 1,
		}
		if got := unsupportedOf(t, registry); !maps.Equal(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	})
}

func TestHandshakesAreNotCounted(t *testing.T) {
	registry := prometheus.NewRegistry()
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) { c.Registerer = registry })
	const stackExchange = "HELLO 2\nCLIENT SETNAME pc\nCLIENT SETINFO lib-name SE.Redis\nCLIENT ID\nCONFIG GET replica-read-only\nSENTINEL MASTERS\n" +
		"INFO replication\nCLUSTER NODES\nGET __Booksleeve_TieBreak\nECHO x\nSUBSCRIBE __Booksleeve_MasterChanged"
	c := dial(t, addr)
	c.expect(stackExchange, `... | -ERR This instance has cluster support disabled | null | "x" | ["subscribe" "__Booksleeve_MasterChanged" 1]`)
	dial(t, addr).do("HELLO 3\nCLIENT TRACKING ON OPTIN\nCLIENT CAPA redirect\nCLUSTER SLOTS\nMODULE LIST\nCOMMAND DOCS\nSUBSCRIBE +sentinel")
	if got := unsupportedOf(t, registry); len(got) > 0 {
		t.Errorf("got %v", got)
	}
	c.expect("SUBSCRIBE chat", "-ERR Tally has no publish and subscribe...") // a program's own, on the same connection
}

func TestUnsupportedCommandsTakeFewSeriesAndLines(t *testing.T) {
	registry := prometheus.NewRegistry()
	var log strings.Builder
	addr, stop := start(t, newMemory(), func(c *redisapi.Config) {
		c.Registerer, c.Logger = registry, hclog.New(&hclog.LoggerOptions{Output: &log})
		c.Authenticate = func(string) (identity.Principal, error) { return identity.Principal{Role: identity.RoleService}, nil }
	})
	c := dial(t, addr)
	c.do("STRANGER\nAUTH token\nsecret-1\n\xff")
	for range 2 {
		for i := range 150 {
			c.do(fmt.Sprintf("X%c%c", 'A'+i/26, 'A'+i%26))
		}
		c.do("SET secret secret")
	}
	stop()
	got := unsupportedOf(t, registry)
	if len(got) != 101 || got["XAA command"] != 2 || got["other command"] != 2+2*51 || got["SET value"] != 2 || got["STRANGER command"] != 0 {
		t.Errorf("%d series: %v", len(got), got)
	}
	if text := log.String(); strings.Count(text, "\n") != len(got) || !strings.Contains(text, "command=SET reason=value") || strings.Contains(strings.ToLower(text), "secret") {
		t.Errorf("the log is:\n%s", text)
	}
}

// fill creates count keys in each of the databases 0, 1 and 2.
func fill(t *testing.T, backend *memory, count int) {
	for i := range count {
		var m counter.Mutation
		for database := range 3 {
			m.Operations = append(m.Operations, counter.Operation{
				Kind: counter.Set, Group: counter.GroupOfKey(database, fmt.Sprint(i)), Counters: []counter.Counter{{Key: "a"}, {Key: "b"}, {Key: "c"}, {Key: "d"}},
			})
		}
		if _, err := backend.Propose(t.Context(), &m); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFlushDeletesOneDatabaseInSteps(t *testing.T) {
	backend := newMemory()
	fill(t, backend, 1000)
	var steps []int
	backend.refuse = func(m *counter.Mutation) *counter.Error {
		steps = append(steps, len(m.Operations))
		return nil
	}
	addr, stop := start(t, backend)
	const refusal = "-ERR database 0 ... --redis-allow-flush-db0"
	dial(t, addr).expect("FLUSHDB\nSELECT 5\nFLUSHDB\nFLUSHALL\nSELECT 1\nFLUSHDB\nKEYS *", refusal+" | OK | OK | "+refusal+" | OK | OK | []")
	stop()
	if left := len(backend.Machine.List("", "", 3000, false).Groups); left != 2000 || fmt.Sprint(steps) != "[250 250 250 250]" {
		t.Errorf("the steps deleted %v keys, and left %d", steps, left)
	}
}

// TRYAGAIN promises that nothing was changed.
func TestInterruptedFlushIsUnknown(t *testing.T) {
	for steps, want := range []string{"-TRYAGAIN no leader", "-UNKNOWN only some keys may have been deleted..."} {
		backend := newMemory()
		fill(t, backend, 300)
		backend.refuse = func(*counter.Mutation) *counter.Error {
			if steps--; steps < 0 {
				return counter.Errorf(counter.NoLeader, "no leader")
			}
			return nil
		}
		addr, _ := start(t, backend)
		dial(t, addr).expect("SELECT 1\nFLUSHDB\nINCR k", "OK | "+want+" | -TRYAGAIN an earlier command...")
	}
}

func TestRefusalsAdviseValidRules(t *testing.T) {
	user := underRules(t, "- {groups: [none], may: [read]}")
	addr, _ := start(t, newMemory(), func(c *redisapi.Config) {
		c.Authenticate = func(string) (identity.Principal, error) { return user, nil }
	})
	for database, name := range []string{"group:" + strings.Repeat("é", 40), "live:1"} {
		dial(t, addr).expect(fmt.Sprintf("AUTH ann\nSELECT %d\nHINCRBY %s counter 1", database, name),
			fmt.Sprintf(`OK | OK | -NOPERM ... {groups: [%q], keys: ["counter"], may: [read, increase], max: 1}`, counter.GroupOfKey(database, name)))
	}
}

// underRules returns the user ann under the given rules.
func underRules(t *testing.T, rulesFile string) identity.Principal {
	t.Helper()
	rules, err := identity.ParseRules([]byte(rulesFile))
	if err != nil {
		t.Fatal(err)
	}
	key, err := identity.NewSecret([]byte(strings.Repeat("s", identity.SecretBytesMin)))
	if err != nil {
		t.Fatal(err)
	}
	verifier, err := identity.NewVerifier(identity.Config{Keys: []identity.Key{key}, Rules: rules})
	if err != nil {
		t.Fatal(err)
	}
	token, err := identity.Mint(key, identity.Claims{User: "ann", Role: identity.RoleUser, Issued: time.Unix(0, 0), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	user, err := verifier.Verify(token)
	if err != nil {
		t.Fatal(err)
	}
	return user
}
