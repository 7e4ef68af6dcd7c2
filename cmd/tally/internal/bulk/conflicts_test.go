package bulk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/server/servertest"
)

// queries is a ValueReader for files without contributions.
type queries struct {
	ValueReader
	answer func(parts []client.Part) (client.QueryResult, error)
}

func (q queries) Query(_ context.Context, parts ...client.Part) (client.QueryResult, error) {
	return q.answer(parts)
}

func TestCompareFailsIfItCannotRead(t *testing.T) {
	refused := queries{answer: func([]client.Part) (client.QueryResult, error) { return client.QueryResult{}, counter.Forbidden }}
	if _, err := parse(t, usersHeader+"post,likes,,1").Compare(t.Context(), refused, time.Now(), false); !errors.Is(err, counter.Forbidden) {
		t.Errorf("got %v", err)
	}
}

func TestCompareSendsQueriesThatNodesAccept(t *testing.T) {
	const groups, bodyBytesMax = 2*partsMax + 1, 1 << 20
	for _, keyBytes := range []int{1, counter.RedisKeyBytesMax - 3} {
		table := &Table{}
		for i := range groups {
			group := counter.GroupOfKey(0, fmt.Sprintf("%03d", i)+strings.Repeat("\x00", keyBytes))
			table.rows = append(table.rows, Row{Group: group, Key: "k", Value: 1})
		}
		table.finish(0)
		count, err := table.Compare(t.Context(), queries{answer: func(parts []client.Part) (reply client.QueryResult, _ error) {
			bytes := 0
			for _, part := range parts {
				bytes += len(part.Group)
				reply.Results = append(reply.Results, client.PartResult{Reading: &counter.Reading{Counters: []counter.Counter{{Key: "k", Value: 2}}}})
			}
			if len(parts) > partsMax || bytes > bodyBytesMax {
				return reply, fmt.Errorf("a query has %d parts and %d bytes", len(parts), bytes)
			}
			return reply, nil
		}}, time.Now(), true)
		if count != groups || err != nil {
			t.Errorf("keys of %d bytes: got %d, %v; want %d", keyBytes, count, err, groups)
		}
	}
}

// A client writes between the comparison and the import's first write.
func TestImportKeepsAWriteThatArrivesMeanwhile(t *testing.T) {
	calls := servertest.Start(t).Client()
	pay := client.OpIncrease("", map[string]int64{"l": 30})
	give := func(user string) counter.Operation {
		return counter.Operation{Kind: counter.Contribute, Contributor: user, Counters: []counter.Counter{{Key: "l", Value: 30}}}
	}
	for group, test := range map[string]struct {
		before, rows string // @ is the group
		write        counter.Operation
		want         int64
		refusal      string
	}{
		"new":          {"", "@,k,,1\n@,l,,100", pay, 30, `the counter "l" of "new" has changed`},
		"repeated":     {"@,l,,100", "@,l,,100", pay, 130, "has changed"},
		"total":        {"", "@,l,,100\n@,l,ann,1", pay, 30, "has changed"},
		"total-of-0":   {"", "@,l,,0\n@,l,ann,1", pay, 30, "has changed"},
		"contribution": {"", "@,l,ann,1", give("ann"), 30, `the contribution of "ann" to the counter "l" of "contribution" has changed`},
		"changed-like": {"@,l,ann,1", "@,l,ann,1", give("ann"), 30, "has changed"},
		"other-user":   {"@,l,ann,1", "@,l,ann,1", give("bob"), 31, "<nil>"},
		"other-key":    {"@,k,,5\n@,k,ann,2", "@,k,,5\n@,k,ann,2", pay, 30, "<nil>"},
	} {
		table := func(rows string) *Table { return parse(t, usersHeader+strings.ReplaceAll(rows, "@", group)) }
		file := table(test.rows)
		if err := table(test.before).Write(t.Context(), calls, noProgress); err != nil {
			t.Fatal(err)
		}
		if _, err := file.Compare(t.Context(), calls, time.Now(), false); err != nil {
			t.Fatal(err)
		}
		test.write.Group, file.Guarded = group, true
		if _, err := calls.Batch(t.Context(), []counter.Operation{test.write}); err != nil {
			t.Fatal(err)
		}
		if err := file.Write(t.Context(), calls, noProgress); !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("%s: got %v", group, err)
		}
		wantValue(t, calls, group, "l", test.want)
	}
}

// Otherwise the next run of a stopped import would take the missing likes for withdrawn ones.
func TestGuardedImportSplitsOnlyLargeGroups(t *testing.T) {
	const size = batchRowsMax / guardedWeight
	c := newMachineCluster(fsm.HighestLevel)
	if err := c.load(t.Context(), usersHeader+likes("a", size-1)+likes("b", size)+likes("c", 1)); err != nil || c.requests != 3 {
		t.Errorf("%d requests, %v", c.requests, err)
	}
}
