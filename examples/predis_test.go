package examples

import (
	"context"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
)

// TestPredis counts in Sentinel mode with the settings of docs/using/redis.md. It needs
// the Debian package php-predis. The first Sentinel is a node that never finds a leader.
func TestPredis(t *testing.T) {
	need.Program(t, "php")
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c := openCluster(ctx, t)
	strangers, err := launch.Nodes(t.TempDir(), 3, 0, filepath.Join(c.dir, "tally"), "serve")
	c.check(err)
	alone := strangers[0]
	alone.Command = append(alone.Command, "--redis-addr", alone.RedisAddr)
	c.check(alone.Start())
	t.Cleanup(func() { c.check(alone.Kill()) })
	await.True(t, "the node without a leader", func() bool { return accepts(alone.RedisAddr) })

	arguments := []string{"testdata/predis.php", alone.RedisAddr}
	for _, n := range c.nodes {
		arguments = append(arguments, n.RedisAddr)
	}
	php := recipetest.Start(ctx, t, "php", arguments...)
	last := 0
	// count waits for ten successes in a row. A busy machine can cause an election at any time.
	count := func() {
		for row, failures := 0, 0; row < 10; row++ {
			var answer string
			// The other nodes name a killed leader until they notice, and Predis does not retry.
			await.True(t, "Predis to leave the killed node", func() bool {
				answer = php("hits")
				return c.killed == nil || !strings.Contains(answer, c.killed.RedisAddr)
			})
			value, err := strconv.Atoi(answer)
			if err != nil {
				if failures++; failures > 3 || t.Failed() {
					t.Fatal(answer)
				}
				t.Log(answer)
				row = -1
				continue
			}
			if value <= last {
				t.Fatalf("%d follows %d", value, last)
			}
			last = value
		}
	}
	count()
	c.killLeader(ctx)
	count()
}

func accepts(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	return err == nil && conn.Close() == nil
}
