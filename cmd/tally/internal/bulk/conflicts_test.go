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
