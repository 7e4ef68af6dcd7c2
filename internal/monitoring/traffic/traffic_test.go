package traffic

import (
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
)

func TestCallsAreKeptForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, ann := NewTable(), Caller{Name: "ann", Role: "user"}
		table.Add(ann, Calls{Count: 3, Took: time.Second, Refused: 1, Code: counter.RateLimited})
		time.Sleep(59 * time.Second)
		table.Add(ann, Calls{Count: 2, Took: time.Second, Refused: 2, Code: counter.RateLimited})
		table.Add(Caller{Address: netip.MustParseAddr("192.0.2.7")}, Calls{Count: 4})
		stranger := counter.ActiveCaller{Address: "192.0.2.7", Calls: 4}
		limited := func(calls, refused uint64, seconds float64) counter.ActiveCaller {
			return counter.ActiveCaller{Name: "ann", Role: "user", Calls: calls, Seconds: seconds, Refusals: map[counter.Code]uint64{counter.RateLimited: refused}}
		}
		want := func(callers ...counter.ActiveCaller) {
			t.Helper()
			if got := table.Busiest(10); !reflect.DeepEqual(got, append([]counter.ActiveCaller{}, callers...)) {
				t.Errorf("got %+v, want %+v", got, callers)
			}
		}
		table.Expire()
		want(limited(5, 3, 2), stranger)
		time.Sleep(time.Second)
		table.Add(ann, Calls{Count: 1}) // reuses the memory of the first period
		want(stranger, limited(3, 2, 1))
		time.Sleep(time.Minute)
		want()
		table.Expire()
		for i := range table.shards {
			for _, counts := range table.shards[i].periods {
				if counts.entries != nil {
					t.Errorf("the table has kept %+v", counts.entries)
				}
			}
		}
	})
}

func TestAnAddressIsListedOnce(t *testing.T) {
	type list = []counter.ActiveCaller
	got := Merge(list{
		{Address: "192.0.2.7", Calls: 1},
		{Address: "192.0.2.7", Role: "admin", Calls: 4},
		{Address: "192.0.2.7", Calls: 2},
		{Address: "192.0.2.8", Calls: 3},
		{Name: "ann", Role: "service", Calls: 2},
		{Name: "ann", Role: "user", Calls: 1},
	}, 10)
	want := list{
		{Address: "192.0.2.7", Role: "admin", Calls: 7},
		{Address: "192.0.2.8", Calls: 3},
		{Name: "ann", Role: "service", Calls: 2},
		{Name: "ann", Role: "user", Calls: 1},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestACrowdHidesNoBusyCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, rounds = 4, 250
		table := NewTable()
		var running sync.WaitGroup
		for worker := range workers {
			running.Go(func() {
				for round := range rounds {
					for i := range 50 {
						table.Add(Caller{Name: fmt.Sprint(worker, round, i)}, Calls{Count: 1, Refused: 1, Code: counter.Overloaded})
					}
					table.Add(Caller{Name: "flood"}, Calls{Count: 1})
				}
			})
		}
		running.Wait()
		all := table.Busiest(math.MaxInt)
		if len(all) != shardCount*shardCallersMax {
			t.Errorf("the table has %d callers", len(all))
		}
		if got := all[0]; got.Name != "flood" || got.Calls > workers*rounds || got.Calls < workers*rounds*9/10 || got.Refusals != nil {
			t.Errorf("the busiest is %+v", got)
		}
		if got := all[1]; got.Calls != 1 || got.Refusals[counter.Overloaded] != 1 {
			t.Errorf("a caller has inherited calls: %+v", got)
		}
	})
}
