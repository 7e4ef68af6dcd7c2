package redisapi_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
)

// Scripts on one key must not take turns of a round trip each, even beside plain changes of that key.
func TestScriptsOnOneKeyShareRoundTrips(t *testing.T) {
	const roundTrip, clients, calls = 70 * time.Millisecond, 30, 10
	const script = "EVAL return(redis.call('SET',KEYS[1],redis.call('GET',KEYS[1])+1)) 1 hot"
	for _, test := range []struct {
		commands      []string
		roundTripsMax float64
	}{{[]string{script}, 1.3}, {[]string{script, "INCR hot"}, 3}} {
		runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			leader := cluster.WaitLeader()
			observer := connect(t, cluster, leader)
			observer.do("SET hot 0")
			for _, follower := range cluster.Others(leader) {
				cluster.Delay(leader, follower, roundTrip)
			}
			began := time.Now()
			var callers sync.WaitGroup
			for i := range clients {
				c := connect(t, cluster, leader)
				callers.Go(func() {
					time.Sleep(time.Duration(i) * roundTrip / clients)
					for range calls {
						c.do(test.commands[i%len(test.commands)])
					}
				})
			}
			callers.Wait()
			if took := float64(time.Since(began)) / float64(calls*roundTrip); took > test.roundTripsMax {
				t.Errorf("%q: a call takes %.1f round trips", test.commands, took)
			}
			if got := observer.do("INCRBY hot 0"); got != strconv.Itoa(clients*calls) {
				t.Errorf("%q: the counter is %s", test.commands, got)
			}
		})
	}
}
