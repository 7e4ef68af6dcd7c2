package bulk

import (
	"context"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"tally/client"
	"tally/counter"
)

// partsMax is how many parts of a query nodes accept from every caller.
const partsMax = 100

// partOfGroup reads the counters that the rows of one group name.
func partOfGroup(rows []Row) client.Part {
	part := client.Part{Group: rows[0].Group}
	for rows := range runs(rows, sameCounter) {
		part.Keys = append(part.Keys, rows[0].Key)
	}
	return part
}

// part reads the counter of the row, with the contribution of its user.
func (r *Row) part() client.Part {
	return client.Part{Group: r.Group, Keys: []string{r.Key}, User: r.User}
}

// readEach reads the part of each item, many in one query. Calls of take do not overlap.
func readEach[T any](ctx context.Context, query func(context.Context, ...client.Part) (client.QueryResult, error),
	items []T, partOf func(T) client.Part, take func(T, *counter.Reading)) error {
	var mu sync.Mutex
	reads, running := errgroup.WithContext(ctx)
	reads.SetLimit(batchesInFlight)
	for len(items) > 0 && running.Err() == nil {
		parts := firstParts(items, partOf)
		chunk := items[:len(parts)]
		items = items[len(parts):]
		reads.Go(func() error {
			reply, err := query(running, parts...)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for i, result := range reply.Results {
				if result.Reading == nil {
					return result.Err
				}
				take(chunk[i], result.Reading)
			}
			return nil
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// firstParts returns the parts of as many items as fit into one query.
func firstParts[T any](items []T, partOf func(T) client.Part) (parts []client.Part) {
	bytes := 0
	for _, item := range items[:min(len(items), partsMax)] {
		part := partOf(item)
		row := Row{Group: part.Group, Key: strings.Join(part.Keys, `","`), User: part.User}
		if bytes += row.bytes(); bytes > batchBytesMax && len(parts) > 0 {
			break
		}
		parts = append(parts, part)
	}
	return parts
}
