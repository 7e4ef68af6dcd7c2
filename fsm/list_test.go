package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"tally/counter"
	"tally/fsm"
)

// TestListWhileGroupsChange lists pages while groups are created, changed and deleted. Each group
// must be as it was at some moment between the revision of its page and the end of the call. If a
// group is left out, it must have been absent at such a moment.
func TestListWhileGroupsChange(t *testing.T) {
	const groups, limit = 300, 120
	const entriesMin, entriesMax, pagesMin = 3000, 300_000, 10
	random := rand.New(rand.NewPCG(1, 2))
	n := newNode(t, fsm.Config{})
	id := func(i int) string { return fmt.Sprintf("g%03d", i) }

	history := map[string][]counter.Reading{} // the states of each group, oldest first
	change := func(i int) {
		operation := increase(id(i), by("x", 1))
		if random.IntN(3) == 0 {
			operation = counter.Operation{Kind: counter.Delete, Group: id(i), All: true}
		}
		n.mutate(operation)
		history[id(i)] = append(history[id(i)], n.Read(id(i), nil))
	}
	for i := range groups {
		change(i)
	}

	type listing struct {
		after string
		page  counter.GroupPage
		until uint64 // the revision after the call
	}
	var listings []listing
	var pages atomic.Int64
	done := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		for after := ""; ; {
			select {
			case <-done:
				return
			default:
			}
			page := n.List("g", after, limit, true)
			listings = append(listings, listing{after, page, n.AppliedIndex()})
			pages.Add(1)
			if after = ""; page.More {
				after = page.Groups[len(page.Groups)-1].Group
			}
		}
	})
	for entries := range entriesMax {
		if entries >= entriesMin && pages.Load() >= pagesMin { // the reader may start late on a busy machine
			break
		}
		change(random.IntN(groups))
	}
	close(done)
	reader.Wait()

	for _, l := range listings {
		last := "h"
		if l.page.More {
			last = l.page.Groups[len(l.page.Groups)-1].Group
		}
		listed := map[string]counter.GroupSummary{}
		for _, one := range l.page.Groups {
			listed[one.Group] = one
		}
		for i := range groups {
			if id(i) <= l.after || id(i) > last {
				continue
			}
			one := listed[id(i)]
			states := history[id(i)]
			possible := false
			for k, state := range states {
				current := state.Revision <= l.until && (k == len(states)-1 || states[k+1].Revision > l.page.Revision)
				possible = possible || current && state.ModRevision == one.ModRevision && slices.Equal(state.Counters, one.Counters)
			}
			if !possible {
				t.Fatalf("the page after %q of revisions %d to %d has %+v; the states of %s were %v", l.after, l.page.Revision, l.until, one, id(i), states)
			}
		}
	}
	if len(listings) < pagesMin {
		t.Errorf("%d pages: the test does not test", len(listings))
	}
}

// TestListSkipsExpiredGroups lists a group after more expired ones than List reads at once.
func TestListSkipsExpiredGroups(t *testing.T) {
	n := newNode(t, fsm.Config{})
	for i := range 170 {
		n.apply(at(1000, mutation(expiring(500, set(fmt.Sprintf("g%03d", i), by("x", 1))))))
	}
	n.apply(at(1500, mutation(set("last", by("x", 1)))))
	if page := n.List("", "", 1, false); len(page.Groups) != 1 || page.Groups[0].Group != "last" || page.More {
		t.Errorf("List gives %+v", page)
	}
}
