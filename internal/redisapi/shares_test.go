package redisapi_test

import (
	"net/http"
	"testing"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

func TestSetRespectsHoldsAndContributions(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const value = `"counters":{"` + counter.RedisValueKey + `":3}`
		if reply := follower(c).Do(http.MethodPost, "/v1/batch", `{"operations":[
			{"op":"increase","group":"seats",`+value+`,"hold":"cart","ttl":"1h"},
			{"op":"contribute","group":"likes",`+value+`,"user":"ann"},
			{"op":"contribute","group":"poll","counters":{"yes":1},"user":"ann"}]}`); !reply.OK() {
			t.Fatal(reply)
		}
		conn := connect(t, c, follower(c))
		conn.expect("SET plain 1", "OK")
		const inUse = "a value includes open holds or contributions...in place of a SET, add the difference...in one MULTI"
		for _, command := range []string{"SET seats 30", "GETSET seats 30", "SET likes 0", "SET likes 0 KEEPTTL", "HSET poll no 0 yes 0", "MSET new 1 seats 30",
			"SET seats 3", "SET likes 2", "GETDEL seats", "RENAME seats new", "RENAMENX likes new", "COPY poll new", "MOVE seats 1",
			"RENAME plain seats", "COPY plain seats REPLACE", "INCREX seats BYINT -1 LBOUND 0"} {
			conn.expect(command, "-ERR "+inUse)
			conn.expect("INCR other\n"+command+"\nDECR other", "1 | -ERR "+inUse+" | 0")
		}
		conn.expect("MULTI\nINCR new\nSET seats 30\nEXEC", "OK | QUEUED | QUEUED | -EXECABORT "+inUse)
		conn.check(conn.call("EVAL", "return redis.call('SET', KEYS[1], 0)", "1", "likes"), "..."+inUse)
		reset := "TALLY.ONCE " + newUUIDv7() + " GETSET seats 30"
		conn.expect(reset, "-ERR "+inUse)
		conn.expect("EXISTS new\nINCRBY seats 0\nINCRBY likes 0\nHLEN poll", "0 | 3 | 3 | 1")

		conn.expect("MSET a 1 b 2\nSETNX a 5\nEXPIRE missing 5\nINCR b", "OK | 0 | 0 | 3")
		conn.expect("SET likes 7\nRENAMENX seats a\nCOPY likes a\nHGETDEL poll FIELDS 1 no", "OK | 0 | 0 | ...")
		conn.expect("RENAMENX plain seats\nCOPY plain seats", "0 | 0")
		conn.expect("INCREX seats BYINT 1 UBOUND 4\nINCREX seats BYINT -1 LBOUND 0\nINCRBY seats 0", "... | 3")
		conn.expect("MULTI\nDEL likes seats\nMSET likes 0 seats 30\nCOPY seats new\nEXEC", "OK | QUEUED | QUEUED | QUEUED | ...")
		conn.expect("INCRBY likes 0\nINCRBY seats 0", "0 | 30")
		conn.expect(reset, "-ERR "+inUse) // the stored error, although the hold has ended
		conn.check(conn.call("EVAL", "redis.call('DEL', KEYS[1]); return redis.call('HSET', KEYS[1], 'yes', 0)", "1", "poll"), "1")
	})
}
