package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"

	"tally/client"
	"tally/cmd/tally/internal/bulk"
	"tally/counter"
	"tally/internal/hint"
	"tally/internal/inspect"
)

// holdChecksMax is how many groups an import checks for holds. Each costs a request, which would make a
// large import many times slower. A dry run checks all groups.
const holdChecksMax = 1000

// warnOfHolds warns if an import overwrites counters that have open holds. That is only advice, so a
// failure of the check does not end the import.
func warnOfHolds(ctx context.Context, table *bulk.Table, cluster bulk.HoldReader, dryRun bool, status *progress) {
	groupsMax := holdChecksMax
	if dryRun {
		groupsMax = math.MaxInt
	}
	held, unchecked, err := table.Held(ctx, cluster, groupsMax, status.step("groups checked for holds"))
	if len(held) > 0 {
		status.println(fmt.Sprintf("warning: the import overwrites counters that have open holds: %d, such as %s of %s; "+
			"each hold stays, and its release or expiry changes the imported value by the held amount; "+
			"import when the holds have ended, or adjust the rows by the held amounts; \"tally holds GROUP\" lists them",
			len(held), hint.Shorten(held[0].Key), hint.Shorten(held[0].Group)))
	}
	if unchecked > 0 {
		status.println(fmt.Sprintf("note: only %d of the %d overwritten groups were checked for open holds; --dry-run checks all of them", groupsMax, groupsMax+unchecked))
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, counter.RouteNotFound) {
		status.println("note: the check for open holds has failed, so make sure that the overwritten counters have none: " + explain(err, false).text)
	}
}

// holdReader implements bulk.HoldReader.
type holdReader struct{ *client.Client }

// MayHaveHolds also returns true if the token or the node does not allow measuring the prefix.
func (r holdReader) MayHaveHolds(ctx context.Context, prefix string) bool {
	query := url.Values{"prefix": {prefix}, "limit": {"1"}}
	for {
		var page inspect.UsagePage
		err := r.Inspect(ctx, inspect.Request{Path: "/v1/cluster/usage?" + query.Encode(), Response: &page})
		if err != nil || page.Total.Holds > 0 {
			return true
		}
		if page.Next == "" {
			return false
		}
		query.Set("cursor", page.Next)
	}
}
