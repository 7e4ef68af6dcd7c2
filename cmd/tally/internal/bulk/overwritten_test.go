package bulk

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"tally/client"
	"tally/counter"
)

func TestOverwrittenSendsQueriesThatNodesAccept(t *testing.T) {
	const groups, bodyBytesMax = 2*partsMax + 1, 1 << 20
	for _, keyBytes := range []int{1, counter.RedisKeyBytesMax - 3} {
		table := &Table{}
		for i := range groups {
			group := counter.GroupOfKey(0, fmt.Sprintf("%03d", i)+strings.Repeat("\x00", keyBytes))
			table.rows = append(table.rows, Row{Group: group, Key: "k", Value: 1})
		}
		table.finish(0)
		count, err := table.Overwritten(t.Context(), func(_ context.Context, parts ...client.Part) (reply client.QueryResult, _ error) {
			bytes := 0
			for _, part := range parts {
				bytes += len(part.Group)
				reply.Results = append(reply.Results, client.PartResult{Reading: &counter.Reading{Counters: []counter.Counter{{Key: "k", Value: 2}}}})
			}
			if len(parts) > partsMax || bytes > bodyBytesMax {
				return reply, fmt.Errorf("a query has %d parts and %d bytes", len(parts), bytes)
			}
			return reply, nil
		})
		if count != groups || err != nil {
			t.Errorf("keys of %d bytes: got %d, %v; want %d", keyBytes, count, err, groups)
		}
	}
}
