package redisapi_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

const askMaster = "SENTINEL get-master-addr-by-name shop"

// awaitMaster waits until each node names the host as master.
func awaitMaster(t *testing.T, cluster *clustertest.Cluster, host string, nodes ...*clustertest.Node) {
	t.Helper()
	for _, n := range nodes {
		c := connect(t, cluster, n)
		cluster.WaitFor(n.ID+" to name "+host, func() bool { return c.do(askMaster) == fmt.Sprintf(`[%q "6381"]`, host) })
	}
}

// awaitAddresses waits until each node knows the addresses of all others, and returns the leader.
func awaitAddresses(cluster *clustertest.Cluster) *clustertest.Node {
	for _, n := range cluster.Nodes() {
		cluster.WaitFor("the addresses", func() bool {
			_, master, all := n.Process().Cluster().RedisAddrs()
			return master != "" && len(all) == len(cluster.Nodes())
		})
	}
	return cluster.WaitLeader()
}

func TestSentinelDescribesTheCluster(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		leader := awaitAddresses(cluster)
		awaitMaster(t, cluster, leader.ID, cluster.Nodes()...)
		self, other := cluster.Others(leader)[0], cluster.Others(leader)[1]
		c := connect(t, cluster, self)
		node := func(n *clustertest.Node, flags string) string {
			return fmt.Sprintf(`"ip" "%s" "port" "6381" "runid" "%[1]s:6381" "flags" %q`, n.ID, flags)
		}
		master := node(leader, "master") + ` "num-slaves" "2" "num-other-sentinels" "2"`
		c.expect("SENTINEL MASTER shop\nSENTINEL masters\nROLE", `["name" "shop" `+master+`] | [["name" "mymaster" `+master+`]] | ["slave" "`+leader.ID+`" 6381 "connected" 0]`)
		connect(t, cluster, leader).expect("ROLE", `["master" 0 []]`)
		c.expect("INFO replication\nSENTINEL SLAVES shop", `...role:master... | [[..."master-host" "`+leader.ID+`" "master-port" "6381"...]]`)
		c.expect("SENTINEL REPLICAS shop", "[[..."+node(self, "slave")+"...] [..."+node(other, "slave")+"...]]")
		if got := c.do("SENTINEL SENTINELS shop"); !strings.Contains(got, node(leader, "sentinel")) || !strings.Contains(got, node(other, "sentinel")) || strings.Contains(got, self.ID) {
			t.Errorf("the other Sentinels of %s are %s", self.ID, got)
		}
		c.expect("SENTINEL FAILOVER shop\nSENTINEL MASTER\nSENTINEL MASTERS shop", "-ERR ...transfer-leader... | -ERR ... | -ERR ...")
		c.expect("HELLO 3\nSENTINEL MASTER shop", `{...} | {"name" "shop" `+master+"}")

		other.Crash()
		cluster.WaitFor("a replica to be down", func() bool {
			return strings.Contains(c.do("SENTINEL SLAVES shop"), node(other, "s_down,slave,disconnected"))
		})
	})
}

func TestSubscribersLearnOfEachMaster(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		first := awaitAddresses(cluster)
		self := cluster.Others(first)[0]
		two, three := connect(t, cluster, self), connect(t, cluster, self)
		two.expect(askMaster+"\nSUBSCRIBE +switch-master", `[...] | ["subscribe" "+switch-master" 1]`)
		three.expect("HELLO 3\nPSUBSCRIBE +sl[a]ve\nPING", `{...} | >["psubscribe" "+sl[a]ve" 1] | PONG`)
		expect := func(from, to *clustertest.Node) {
			t.Helper()
			for _, name := range []string{"mymaster", "shop"} {
				two.check(two.reply(), fmt.Sprintf(`["message" "+switch-master" "%s %s 6381 %s 6381"]`, name, from.ID, to.ID))
				three.check(three.reply(), fmt.Sprintf(`>["pmessage" "+sl[a]ve" "+slave" "slave %s:6381 %[1]s 6381 @ %s %s 6381"]`, from.ID, name, to.ID))
			}
		}
		second := cluster.Others(first)[1]
		if reply := first.TransferLeadership(second.ID); !reply.OK() {
			t.Fatal(reply)
		}
		expect(first, second)

		crashed := time.Now()
		second.Crash()
		expect(second, cluster.WaitLeader())
		if took := time.Since(crashed); took > 3*time.Second {
			t.Errorf("subscribers learn of the next master after %v", took)
		}
		two.expect("PING\nGET a\nUNSUBSCRIBE\nUNSUBSCRIBE\nINCR a", `["pong" ""] | -ERR a subscriber ... | ["unsubscribe" "+switch-master" 0] | ["unsubscribe" null 0] | 1`)
		three.expect("PUNSUBSCRIBE +sl[a]ve", `>["punsubscribe" "+sl[a]ve" 0]`)
	})
}

func TestNodeThatIsCutOffSendsClientsAway(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		old := awaitAddresses(cluster)
		counting, subscriber := connect(t, cluster, old), connect(t, cluster, old)
		subscriber.expect("SUBSCRIBE +sdown", `["subscribe" "+sdown" 1]`)
		others := cluster.Others(old)
		for _, n := range others {
			cluster.Cut(old, n)
			cluster.Cut(n, old)
		}
		subscriber.check(subscriber.reply(), `["message" "+sdown" "master mymaster `+old.ID+` 6381"]`)
		connect(t, cluster, old).expect(askMaster+"\nSENTINEL MASTERS\nSENTINEL MASTER shop\nSENTINEL SLAVES shop\nROLE",
			"-IDONTKNOW ... | [] | -IDONTKNOW ... | -IDONTKNOW ... | -IDONTKNOW ...")
		// Lettuce would ask this node forever.
		connect(t, cluster, old).expect("CLIENT SETINFO lib-name Lettuce(spring)\n"+askMaster+"\n"+askMaster+"\nSENTINEL REPLICAS shop",
			fmt.Sprintf(`OK | [%q "6381"] | [%q "6381"] | []`, others[1].ID, others[0].ID))
		counting.expect("INCR a", "-TRYAGAIN ...")
		counting.check(counting.reply(), "closed")
		awaitMaster(t, cluster, cluster.WaitLeader(others...).ID, others...)
	})
}

func TestSentinelsAnswerAfterAnElection(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		delay(cluster)
		old := awaitAddresses(cluster)
		old.Crash()
		for _, n := range cluster.Others(old) {
			c := connect(t, cluster, n)
			cluster.WaitFor("another master", func() bool {
				reply := c.do(askMaster)
				if strings.HasPrefix(reply, "-") {
					t.Fatalf("%s answers %s", n.ID, reply)
				}
				return !strings.Contains(reply, old.ID)
			})
		}
	})
}

func TestNodesStandInForALeaderWithoutAnAddress(t *testing.T) {
	runCluster(t, clustertest.Options{Configure: func(c *server.Config) {
		switch c.NodeID {
		case "n1":
			c.RedisAddr = ""
		case "n2":
			c.AdvertiseRedisAddr = "outside:6381"
		}
	}}, func(t *testing.T, cluster *clustertest.Cluster) {
		n2, n3 := cluster.Node("n2"), cluster.Node("n3")
		lead := func(id string) {
			cluster.WaitFor(id+" to lead", func() bool { n3.TransferLeadership(id); return n3.LeaderID() == id })
		}
		lead("n2")
		awaitMaster(t, cluster, "outside", n2, n3)
		lead("n1")
		awaitMaster(t, cluster, "outside", n2)
		awaitMaster(t, cluster, "n3", n3)
		connect(t, cluster, n3).expect("ROLE\nSENTINEL REPLICAS shop", `["master" 0 []] | []`)
	})
}

func TestLimitsOfASentinel(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		leader := awaitAddresses(cluster)
		c := connect(t, cluster, leader)
		c.expect("SUBSCRIBE chat\nPSUBSCRIBE chat*", "-ERR Tally has no publish and subscribe... | -ERR Tally has no publish and subscribe...")
		c.expect("PSUBSCRIBE "+strings.Repeat("*", 65), "-ERR a connection has at most 32 subscriptions of 64 bytes")
		for i := range 70 {
			c.expect(fmt.Sprintf("SENTINEL MASTER a%02d", i), "[...]")
		}
		for _, name := range []string{strings.Repeat("a", 257), "a b", "a\tb"} { // these get no events
			c.check(c.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name), `["`+leader.ID+`" "6381"]`)
		}
		c.expect("SUBSCRIBE +switch-master", "[... 1]")
		c.expect("PSUBSCRIBE +switch*", "[... 2]") // it repeats no event
		for i := 3; i <= 32; i++ {
			c.expect(fmt.Sprint("SUBSCRIBE +", i), fmt.Sprint("[... ", i, "]"))
		}
		c.expect("SUBSCRIBE +3\nSUBSCRIBE +33", "[... 32] | -ERR a connection has at most 32 subscriptions...")
		leader.TransferLeadership("")
		for i := 70 - 64; i < 70; i++ {
			c.check(c.reply(), fmt.Sprintf(`["message" "+switch-master" "a%02d ..."]`, i))
		}
	})
}

func TestSentinelNeedsAToken(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("s", identity.SecretBytesMin)), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := identity.ReadSecret(secret)
	if err != nil {
		t.Fatal(err)
	}
	mint := func(role identity.Role, expires time.Time) string {
		token, err := identity.Mint(key, identity.Claims{User: "ann", Role: role, Issued: time.Unix(0, 0), Expires: expires})
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	runCluster(t, clustertest.Options{
		Nodes:     1,
		Configure: func(c *server.Config) { c.Identity, c.JWTSecretFile = server.IdentityJWT, secret },
		Header:    map[string]string{"Authorization": "Bearer " + mint(identity.RoleAdmin, time.Now())}, // virtual time begins in 2000
	}, func(t *testing.T, cluster *clustertest.Cluster) {
		token := mint(identity.RoleUser, time.Now().Add(10*time.Second))
		c := connect(t, cluster, cluster.WaitLeader())
		c.expect(askMaster+"\nSUBSCRIBE +switch-master", "-NOAUTH ... | -NOAUTH ...")
		c.expect("AUTH "+token+"\n"+askMaster+"\nSUBSCRIBE +switch-master", `OK | ["n1" "6381"] | ["subscribe" ...]`)
		c.check(c.reply(), "closed") // when the token expires
	})
}
