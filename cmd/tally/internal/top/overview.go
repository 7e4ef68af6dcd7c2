package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"tally/cmd/tally/internal/view"
	"tally/counter"
	"tally/internal/inspect"
)

// overview returns an overview with up to limit of the monitor's groups.
func (m *Monitor) overview(ctx context.Context, limit int) (overview counter.Overview, err error) {
	query := url.Values{"prefix": {m.config.Prefix}, "limit": {strconv.Itoa(limit)}}
	err = m.config.Client.Inspect(ctx, inspect.Request{Path: "/v1/cluster/overview?" + query.Encode(), Response: &overview})
	if errors.Is(err, counter.InvalidRequest) { // up to 0.13.0, nodes take no parameters
		overview, err = m.config.Client.Overview(ctx)
		overview.Activity.Groups = slices.DeleteFunc(overview.Activity.Groups, func(g counter.ActiveGroup) bool {
			return !strings.HasPrefix(g.Group, m.config.Prefix)
		})
	}
	if errors.Is(err, counter.RouteNotFound) { // still older nodes have no overview
		return counter.Overview{}, nil
	}
	return overview, err
}

// preferActive returns the active groups, and as many of the listed ones as a watch has room for.
func preferActive(listed []string, active []counter.ActiveGroup) []string {
	chosen := make(map[string]bool, groupsMax)
	for _, g := range active {
		chosen[g.Group] = true
	}
	for i := 0; i < len(listed) && len(chosen) < groupsMax; i++ {
		chosen[listed[i]] = true
	}
	return slices.Collect(maps.Keys(chosen))
}

// NoCallers explains an overview without callers.
const NoCallers = "this node does not count callers; upgrade the nodes"

func (s *Snapshot) callers(limit int) string {
	switch {
	case s.Callers != nil:
		return view.Table(append([][]string{CallersHeader()}, CallerRows(s.Callers[:min(limit, len(s.Callers))])...))
	case s.Err != nil:
		return ""
	}
	return NoCallers + "\n"
}

// CallersHeader returns the header of CallerRows.
func CallersHeader() []string {
	return []string{"CALLER (LAST MINUTE)", "ROLE", "CALLS", "SECONDS", "REFUSED", "COMMONEST REFUSAL"}
}

// CallerRows returns the table of callers without its header.
func CallerRows(callers []counter.ActiveCaller) (rows [][]string) {
	for _, c := range callers {
		var refused, most uint64
		commonest := "-"
		for _, code := range slices.Sorted(maps.Keys(c.Refusals)) {
			count := c.Refusals[code]
			if refused += count; count > most {
				most, commonest = count, string(code)
			}
		}
		rows = append(rows, []string{
			view.Name(cmp.Or(c.Name, c.Address, "-")), cmp.Or(c.Role, "-"),
			fmt.Sprint(c.Calls), fmt.Sprintf("%.2f", c.Seconds), fmt.Sprint(refused), commonest,
		})
	}
	return rows
}
