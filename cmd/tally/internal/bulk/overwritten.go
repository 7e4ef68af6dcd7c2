package bulk

import (
	"context"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"tally/client"
	"tally/counter"
)

// Overwritten returns how many counters and contributions have another value in the cluster than
// their rows. Those that do not exist there do not count. It changes nothing.
func (t *Table) Overwritten(ctx context.Context, query func(context.Context, ...client.Part) (client.QueryResult, error)) (count int, _ error) {
	var contributions []*Row // to counters that exist
	err := readEach(ctx, query, t.groups, partOfGroup, func(rows []Row, found *counter.Reading) {
		for i := range rows {
			at := slices.IndexFunc(found.Counters, func(c counter.Counter) bool { return c.Key == rows[i].Key })
			if at >= 0 && rows[i].User != "" {
				contributions = append(contributions, &rows[i])
			} else if at >= 0 && found.Counters[at].Value != rows[i].Value {
				count++
			}
		}
	})
	if err != nil {
		return 0, err
	}
	err = readEach(ctx, query, contributions, (*Row).part, func(row *Row, found *counter.Reading) {
		if given := found.Contributions; len(given) > 0 && given[0].Value != 0 && given[0].Value != row.Value {
			count++
		}
	})
	return count, err
}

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
