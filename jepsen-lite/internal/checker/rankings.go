package checker

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"tally/jepsen-lite/history"
)

// The model keeps no rankings. It sorts the groups or the contributions for every page.

// declaration says which groups a ranking has, and by which counter it orders them. The key of a
// ranking that does not exist is "".
type declaration struct{ prefix, key string }

// candidate is a group or a user with its value, and the revision at which it reached that value.
type candidate struct {
	id       string
	value    int64
	revision uint64
}

// page returns the page of a ranking that a read must return now.
func (r *replay) page(p *history.Part) *history.Page {
	var all []candidate
	if len(p.Keys) > 0 {
		g := r.read(p.Group)
		for _, c := range g.contributors(p.Keys[0]) {
			all = append(all, candidate{c.id, c.amount, c.revision})
		}
		return pageOf(all, p.Rank)
	}
	declared, sum := r.rankings[p.Group], new(big.Int)
	for name := range r.state {
		if !strings.HasPrefix(name, declared.prefix) {
			continue
		}
		g := r.read(name)
		if at, found := find(g.counters, declared.key); found {
			all = append(all, candidate{name, g.counters[at].Value, uint64(valueOf(g.reached, declared.key))})
			sum.Add(sum, big.NewInt(g.counters[at].Value))
		}
	}
	page := pageOf(all, p.Rank)
	page.Prefix, page.Key, page.Sum = declared.prefix, declared.key, sum.String()
	return page
}

// pageOf sorts the candidates and selects a page. Equal values share a rank. In both directions they
// are ordered by revision, then by ID.
func pageOf(all []candidate, q *history.RankQuery) *history.Page {
	slices.SortFunc(all, func(a, b candidate) int {
		order := cmp.Compare(b.value, a.value)
		if q.Ascending {
			order = -order
		}
		return cmp.Or(order, cmp.Compare(a.revision, b.revision), strings.Compare(a.id, b.id))
	})
	ranked := make([]history.Ranked, len(all))
	for i, c := range all {
		ranked[i] = history.Ranked{ID: c.id, Value: c.value, Rank: i + 1}
		if i > 0 && c.value == all[i-1].value {
			ranked[i].Rank = ranked[i-1].Rank
		}
	}
	if q.Around != "" {
		at := slices.IndexFunc(all, func(c candidate) bool { return c.id == q.Around })
		if at < 0 {
			return &history.Page{Count: len(all)}
		}
		// The entry is in the middle of the page, unless that would leave the page short.
		ranked = ranked[max(0, min(at-(q.Limit-1)/2, len(all)-q.Limit)):]
	}
	return &history.Page{Count: len(all), Entries: ranked[:min(q.Limit, len(ranked))], More: len(ranked) > q.Limit}
}

// pagesIn returns the successful reads of rankings.
func pagesIn(h *history.History) (reads []*history.Operation) {
	for i := range h.Operations {
		if o := &h.Operations[i]; o.OK() && o.Op.Parts[0].Rank != nil {
			reads = append(reads, o)
		}
	}
	return reads
}

// rankQueries returns a query for each page of a ranking. The replay checks it.
func rankQueries(h *history.History, result *Result) (queries []query) {
	for _, o := range pagesIn(h) {
		queries = append(queries, query{o.Reply.Revision, func(r *replay) {
			if got, want := o.Reply.Outcomes[0].Page, r.page(&o.Op.Parts[0]); !got.Equal(want) {
				result.violationAt(timeOf(o), "%s read %v; at revision %d the ranking was %v", describe(o), got, o.Reply.Revision, want)
			}
		}})
	}
	return queries
}

// checkRankings compares the nodes with each other, without using the log. At the end of a run,
// each page must have been read from every node at one revision.
func checkRankings(h *history.History, result *Result) {
	type reading struct {
		request  string
		revision uint64
	}
	first, nodes := map[reading]*history.Operation{}, map[reading]map[string]bool{}
	pages := pagesIn(h)
	for _, o := range pages {
		at := reading{fmt.Sprint(o.Op.Parts[0]), o.Reply.Revision}
		if first[at] == nil {
			first[at], nodes[at] = o, map[string]bool{}
		}
		if got, other := o.Reply.Outcomes[0].Page, first[at].Reply.Outcomes[0].Page; !got.Equal(other) {
			result.violationAt(timeOf(o), "%s read %v at revision %d, but %s returned %v", describe(o), got, at.revision, first[at].Op.Node, other)
		}
		if o.Op.Final {
			nodes[at][o.Op.Node] = true
		}
	}
	var ofGroups, ofUsers int // final pages with entries that all nodes have returned
	members := len(finalNodes(h))
	for at, o := range first {
		switch page := o.Reply.Outcomes[0].Page; {
		case len(nodes[at]) < members || page == nil || len(page.Entries) == 0:
		case page.Key != "":
			ofGroups++
		default:
			ofUsers++
		}
	}
	if usesWorkload(h, "contributed") && (ofGroups == 0 || ofUsers == 0) {
		result.unknown("%d pages of groups and %d of contributors were read from all nodes at the end; the run needs both", ofGroups, ofUsers)
	}
	result.Checked = len(pages)
	result.summarize("%d pages compared with a model; at the end, %d of groups and %d of contributors on all nodes", len(pages), ofGroups, ofUsers)
}
