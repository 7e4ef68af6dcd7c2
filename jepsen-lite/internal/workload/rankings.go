package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"tally/counter"
	"tally/jepsen-lite/history"
)

// ranking is the declaration of a ranking of groups.
type ranking struct{ name, prefix, key string }

// rankings returns the rankings of a run. Some have the groups of other workloads, whose counters
// expire, have holds, or add up to more than 64 bits. The first one is replaced and deleted.
func rankings() []ranking {
	return []ranking{
		{"changing", contributedPrefix, "no"},
		{"votes", contributedPrefix, "yes"},
		{"gifts", contributedPrefix, "gifts"},
		{"quotas", "expiring-", "all"},
		{"seats", "held-", "seats"},
		{"extremes", "edges-", "e0"},
	}
}

// changeRanking replaces or deletes the first ranking.
func (c *client) changeRanking(ctx context.Context) {
	r := pick(c.random, rankings())
	if r.name = rankings()[0].name; c.random.IntN(3) == 0 {
		r.key = ""
	}
	c.declare(ctx, r)
}

// declare declares a ranking, or deletes it if r has no key. The outcome is not recorded, because
// the checker finds the declarations in the log.
func (c *client) declare(ctx context.Context, r ranking) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	method, body := http.MethodDelete, []byte(nil)
	if r.key != "" {
		method, body = http.MethodPut, fmt.Appendf(nil, `{"prefix":%q,"key":%q}`, r.prefix, r.key)
	}
	request, err := newRawRequest(ctx, method, c.node.URL, "/v1/rankings/"+r.name, bytes.NewReader(body))
	if err != nil {
		return
	}
	request.Header.Set("Content-Type", "application/json")
	if response, err := c.http.Do(request); err == nil {
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
	}
}

// readPage reads a page of a ranking. If the ranking does not exist, it declares it for later reads.
func (c *client) readPage(ctx context.Context, part history.Part) (history.Type, history.Reply) {
	outcome, reply := c.one(ctx, part)
	for _, r := range rankings() {
		if r.name == part.Group && reply.Code == "ranking_not_found" {
			c.declare(ctx, r)
		}
	}
	return outcome, reply
}

// pagePath returns the path and query of a read of a ranking.
func pagePath(p *history.Part) string {
	query := url.Values{"limit": {strconv.Itoa(p.Rank.Limit)}}
	if p.Rank.Ascending {
		query.Set("order", "asc")
	}
	if p.Rank.Around != "" {
		query.Set("around", p.Rank.Around)
	}
	if len(p.Keys) == 0 {
		return "/v1/rankings/" + p.Group + "?" + query.Encode()
	}
	return contributionsPath(p.Group, p.Keys[0]) + "?" + query.Encode()
}

// decodePage decodes the reply to a read of a ranking.
func decodePage(body []byte, c *content) error {
	var reply struct {
		Name     string      `json:"name"`
		Prefix   string      `json:"prefix"`
		Key      string      `json:"key"`
		Revision uint64      `json:"revision"`
		Count    int         `json:"count"`
		Sum      json.Number `json:"sum"`
		Next     string      `json:"next"`
		Entries  []struct {
			Group string `json:"group"`
			User  string `json:"user"`
			Value int64  `json:"value"`
			Rank  int    `json:"rank"`
		} `json:"entries"`
	}
	if err := json.Unmarshal(body, &reply); err != nil {
		return err
	}
	page := &history.Page{Prefix: reply.Prefix, Sum: reply.Sum.String(), Count: reply.Count, More: reply.Next != ""}
	if reply.Name != "" {
		page.Key = reply.Key
	}
	for _, e := range reply.Entries {
		page.Entries = append(page.Entries, history.Ranked{ID: e.Group + e.User, Value: e.Value, Rank: e.Rank})
	}
	*c = content{Revision: reply.Revision, page: page}
	return nil
}

// finalRankings reads every ranking of groups in both directions, and the contributors of every
// counter of the contributed workload.
func (s *Suite) finalRankings(ctx context.Context, nodes []Node) error {
	var pages []history.Part
	top, bottom := &history.RankQuery{Limit: counter.RankEntriesMax}, &history.RankQuery{Limit: counter.RankEntriesMax, Ascending: true}
	for _, r := range rankings() {
		pages = append(pages, history.Part{Kind: history.Read, Group: r.name, Rank: top}, history.Part{Kind: history.Read, Group: r.name, Rank: bottom})
	}
	for _, group := range s.groups.all() {
		for _, key := range contributedKeys() {
			if strings.HasPrefix(group, contributedPrefix) {
				pages = append(pages, history.Part{Kind: history.Read, Group: group, Keys: []string{key}, Rank: top})
			}
		}
	}
	transport := s.newTransport()
	defer transport.CloseIdleConnections()
	var readers errgroup.Group
	readers.SetLimit(finalReaders)
	for _, page := range pages {
		readers.Go(func() error { return s.readEverywhere(ctx, nodes, transport, page) })
	}
	return readers.Wait()
}

// readEverywhere reads a page until all nodes return it at the same revision. The log still grows
// for a few seconds, while the last counters and contributions expire.
func (s *Suite) readEverywhere(ctx context.Context, nodes []Node, transport *http.Transport, page history.Part) error {
	for {
		var revisions []uint64
		for _, node := range nodes {
			c := s.finalClient(node, transport)
			var reply history.Reply
			err := untilOK(ctx, func() (outcome history.Type, _ history.Reply) {
				outcome, reply = c.readPage(ctx, page)
				return outcome, reply
			})
			if err != nil {
				return fmt.Errorf("%s through %s: %w", page, node.ID, err)
			}
			revisions = append(revisions, reply.Revision)
		}
		if slices.Min(revisions) == slices.Max(revisions) {
			return nil
		}
		if sleep(ctx, failurePause); ctx.Err() != nil {
			return fmt.Errorf("%s: the nodes do not reach one revision: %v", page, revisions)
		}
	}
}
