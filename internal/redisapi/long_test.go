package redisapi_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/state/draft"
	"tally/internal/testkit/clustertest"
)

// A script takes no virtual time, so this test has programs of its own: each increases the groups
// that it names, and is long if the first of them begins with "long".
func TestLongProgramsDelayOnlyTheirGroups(t *testing.T) {
	const long, clients, calls = 100 * time.Millisecond, 2, 3
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		delay(cluster)
		leader := cluster.WaitLeader()
		node := leader.Process().Cluster()
		node.Interpret(func(transaction *draft.Transaction) (draft.Program, *counter.Error) {
			return func(_ context.Context, d *draft.Draft) ([]byte, *counter.Error) {
				groups := strings.Fields(string(transaction.Program))
				for _, group := range groups {
					if _, err := d.Apply(counter.Operation{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: "value", Value: 1}}}); err != nil {
						return nil, err
					}
				}
				if strings.HasPrefix(groups[0], "long") {
					if d.Urgent {
						return nil, counter.Errorf(counter.Overloaded, "too long")
					}
					time.Sleep(long)
				}
				return nil, nil
			}, nil
		})
		transact := func(groups string) time.Duration {
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if _, err := node.Transact(ctx, &draft.Transaction{Program: []byte(groups)}); err != nil {
				t.Errorf("%s: %v", groups, err)
			}
			return time.Since(began)
		}

		var slow, fast sync.WaitGroup
		for _, groups := range []string{"long1", "long2", "long1 long2"} {
			for range clients {
				slow.Go(func() {
					for range calls {
						transact(groups)
					}
				})
			}
		}
		busy, done := context.WithCancel(t.Context())
		repeat := func(call func()) {
			fast.Go(func() {
				for busy.Err() == nil {
					call()
				}
			})
		}
		// Plain changes make both kinds of programs run again, in rounds.
		plain := map[string]*int{"long1": new(0), "long2": new(0), "short": new(0)}
		for group, count := range plain {
			c := connect(t, cluster, leader)
			repeat(func() {
				if _, err := strconv.Atoi(c.do("INCR " + group)); err != nil {
					t.Errorf("INCR %s: %v", group, err)
				}
				*count++
			})
		}
		for _, group := range []string{"short", "short", "other"} {
			repeat(func() {
				if took := transact(group); took > 30*time.Millisecond {
					t.Errorf("a transaction of %s took %v", group, took)
				}
			})
		}
		slow.Wait()
		done()
		fast.Wait()
		for _, group := range []string{"long1", "long2"} {
			connect(t, cluster, leader).expect("GET "+group, strconv.Quote(strconv.Itoa(*plain[group]+2*clients*calls)))
		}
	})
}

func TestLongScriptsShareAKey(t *testing.T) {
	const clients, calls = 6, 5
	const increase = "local n = (redis.call('GET', 'k') or 0) + 1 for i = 1, ARGV[1] do end redis.call('SET', 'k', n) return n"
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		delay(cluster)
		var all sync.WaitGroup
		replies := make([][]string, clients)
		for i := range clients {
			c := connect(t, cluster, cluster.Nodes()[i/2])
			all.Go(func() {
				for range calls {
					words := [][]string{{"EVAL", increase, "0", "20000"}, {"EVAL", increase, "0", "1"}, {"INCR", "k"}}[i%3]
					replies[i] = append(replies[i], c.call(words...))
				}
			})
		}
		all.Wait()
		for n, got := 1, slices.Concat(replies...); n <= clients*calls; n++ {
			if !slices.Contains(got, strconv.Itoa(n)) {
				t.Fatalf("%d is missing in %v", n, got)
			}
		}
	})
}
