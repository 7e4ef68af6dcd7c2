package redisapi_test

import (
	"fmt"
	"sync"
	"testing"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestQuotaOfAPrefix(t *testing.T) {
	configure := func(c *server.Config) { c.PrefixBytesMax = map[string]uint64{"t:*:": 1024} }
	runCluster(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		conn := connect(t, c, follower(c))
		conn.do("INCR t:c:0") // a list of keys that tenants share is free, so t:b:0 will make no room
		for i := range 30 {
			conn.do(fmt.Sprint("INCR t:a:", i))
		}
		const full = `the prefix "t:a:" has reached its memory quota...--prefix-bytes-max`
		conn.expect("INCR t:a:0\nINCR t:a:new\nINCR t:b:0", "2 | -ERR "+full+" | 1")
		conn.expect("HINCRBY t:a:new field 1", "..."+full)
		conn.expect("MULTI\nINCR t:b:0\nINCR t:a:new\nEXEC", "OK | QUEUED | QUEUED | -EXECABORT "+full)
		conn.check(conn.call("EVAL", "return redis.call('INCR', KEYS[1])", "1", "t:a:new"), "..."+full)
		conn.check(conn.call("EVAL", "return redis.call('INCR', KEYS[1])", "1", "t:a:0"), "3")
		conn.expect("RENAME t:a:1 t:a:renamed\nEXISTS t:a:renamed", "OK | 1")
		conn.expect("COPY t:a:renamed t:a:copy", "..."+full)
		conn.expect("GET t:b:0", "...1...")
		conn.expect("SELECT 1\nINCR t:a:0", "..."+full)
		conn.expect("EXISTS t:a:0", "0")
	})
}

// While a full tenant's rename is in flight, the old key counts as missing, so its increment is refused.
func TestARenameOfAFullTenantSparesTheRestOfAPipeline(t *testing.T) {
	configure := func(c *server.Config) { c.PrefixBytesMax = map[string]uint64{"t:*:": 1024} }
	runCluster(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		job, shared := connect(t, c, c.WaitLeader()), connect(t, c, follower(c))
		job.do("INCR t:b:0")
		for i := range 30 {
			job.do(fmt.Sprint("INCR t:a:", i))
		}
		delay(c)
		var renaming sync.WaitGroup
		renaming.Go(func() {
			for i := range 10 {
				job.expect(fmt.Sprintf("RENAME t:a:%d t:a:moved-%[1]d", i), "OK")
			}
		})
		for i := range 10 {
			commands := fmt.Sprintf("INCR t:a:%d\nINCR t:a:%d\nINCR t:b:0", i, i+1)
			shared.expect(commands, fmt.Sprint("... | ", i+2))
		}
		renaming.Wait()
	})
}
