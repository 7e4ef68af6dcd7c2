package redisapi_test

import (
	"fmt"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
)

// wantRefusedInEachForm sends a command alone, with a key, in MULTI and in a script.
func wantRefusedInEachForm(c *client, command, text string) {
	c.t.Helper()
	c.expect(command, "-ERR "+text+"...")
	c.expect("TALLY.ONCE "+newUUIDv7()+" "+command, "-ERR "+text+"...")
	c.expect("MULTI\nINCR other\n"+command+"\nEXEC\nEXISTS other", "... | -EXECABORT ... | 0")
	c.check(c.call("EVAL", "local words = {} for w in ARGV[1]:gmatch('%S+') do words[#words + 1] = w end return redis.call(unpack(words))", "0", command), "-ERR "+text+"...")
}

func TestNegativeAmountNeedsItsBound(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, follower(cluster))
		c.expect("SET k 100", "OK")
		wantRefusedInEachForm(c, "INCREX k BYINT -5000 UBOUND 100", "BYINT is negative")
		c.expect("INCREX k BYINT -1 LBOUND 0 UBOUND 100\nINCREX k BYINT -1 LBOUND 0\nINCREX k BYINT -1\nDECRBY k -5", "[99 -1] | [98 -1] | [97 -1] | 102")
	})
}

func TestStaleDeadlineIsRefused(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := connect(t, cluster, follower(cluster))
		c.expect("SET k 7", "OK")
		for _, command := range []string{"INCREX k UBOUND 9 EXAT %d", "INCREX k LBOUND 0 EXAT %d", "INCREX k EXAT %d ENX", "EXPIREAT k %d NX"} {
			wantRefusedInEachForm(c, fmt.Sprintf(command, time.Now().Unix()-20), "the deadline ")
		}
		c.expect("GET k\nEXPIREAT k 1\nINCREX k EXAT 1\nEXISTS k", `"7" | 1 | [1 1] | 0`)

		late := fmt.Sprintf("TALLY.ONCE %s INCREX k UBOUND 9 EXAT %d ENX", newUUIDv7(), time.Now().Unix()-1)
		for range 2 {
			c.expect(late, "[1 1]")
			time.Sleep(16 * time.Second)
		}
	})
}
