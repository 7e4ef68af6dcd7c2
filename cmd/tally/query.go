package main

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"tally/client"
	"tally/counter"
	"tally/internal/encoding/timetext"
)

func (p *program) queryCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "query [GROUP...]",
		Short: "Read many groups and rankings at once, or run a live query",
		Long: `Read many groups and rankings with one request, all at one revision. The parts of the query are each
GROUP, followed by its --contributors, --hold and --present, and then each --ranking, once for each
--prefix. For other queries, --file takes the JSON of POST /v1/query, {"reads": [...]}, or only the array.

The output has one line per value: index of the part, type (counter, contribution, contributor, ranking, hold, present,
empty or error), group, key, user or hold, value, and rank. If a part is refused, or a hold does not exist,
the others are printed. Without --live, the exit code is then 1.

With --live, the parts that change are printed again, followed by an empty line. With -o json, each
line contains all results, and the indexes of the parts that changed.`,
		Example: `  tally query post:1 post:2 --key likes --for ann
  tally query live:1 --contributors gifts --ranking busiest --limit 5 --live
  tally query --ranking comments --prefix comment:41: --prefix comment:42:
  echo '[{"group":"live:1","contributors":"gifts","users":["ann","bob"]}]' | tally query --file -`,
		ValidArgsFunction: p.completeGroups,
	}
	var f queryFlags
	c.Flags().StringArrayVar(&f.keys, "key", nil, "read only this `counter` of each group; repeatable")
	c.Flags().StringVar(&f.user, "for", "", "also read the contributions of this `user`; with --present, count this user as online")
	c.Flags().StringArrayVar(&f.contributors, "contributors", nil, "also read the top contributors to this `counter` in each group; repeatable")
	c.Flags().StringArrayVar(&f.holds, "hold", nil, "also read the hold with this `ID` in each group; repeatable")
	c.Flags().StringArrayVar(&f.rankings, "ranking", nil, "also read the first entries of the ranking with this `name`; repeatable")
	c.Flags().StringArrayVar(&f.parents, "prefix", nil, "read this `parent` of each ranking, such as comment:42:; repeatable")
	c.Flags().IntVar(&f.limit, "limit", 10, "maximum `number` of entries in each ranking and each list of contributors")
	c.Flags().StringVar(&f.present, "present", "", "with --live: count the user as online in this `counter` of each group while the query runs")
	c.Flags().DurationVar(&f.ttl, "ttl", time.Minute, "with --present: how long the user may stay counted after the query ends, unless a rule sets this time")
	c.Flags().StringVarP(&f.file, "file", "f", "", "`file` with the query as JSON, - for standard input")
	c.Flags().BoolVar(&f.stale, "stale", false, "read the data of one node, which is faster but may be out of date")
	c.Flags().BoolVar(&f.live, "live", false, "show the newest values whenever they change, until Ctrl-C")
	c.Flags().IntVar(&f.count, "count", 0, "with --live, exit after this `number` of updates (default: never)")
	c.RunE = func(c *cobra.Command, groups []string) error {
		if err := f.check(c, groups); err != nil {
			return err
		}
		parts := f.parts(groups)
		if f.file != "" {
			text, err := p.readJSON(c.Context(), f.file, "query")
			if err == nil {
				parts, err = parseQuery(text)
			}
			if err != nil {
				return usageError{err}
			}
		}
		return p.with(func(calls *client.Client) error { return namePart(p.showQuery(c.Context(), calls, parts, &f)) })
	}
	return c
}

// queryFlags are the flags of tally query.
type queryFlags struct {
	keys, contributors, rankings []string
	holds, parents               []string
	user, present, file          string
	limit, count                 int
	ttl                          time.Duration
	stale, live                  bool
}

func (f *queryFlags) check(c *cobra.Command, groups []string) error {
	for _, name := range []string{"key", "for", "contributors", "ranking", "prefix", "limit", "present", "ttl", "hold"} {
		if err := exclusive(c, "file", name); err != nil {
			return err
		}
	}
	for _, name := range []string{"key", "for", "contributors", "present", "hold"} {
		if c.Flags().Changed(name) && len(groups) == 0 {
			return usagef("--%s needs a GROUP", name)
		}
		// An empty value may come from an unset shell variable.
		if flag := c.Flags().Lookup(name); flag.Changed && flag.Value.String() == flag.DefValue {
			return usagef("--%s is empty; give it a value, or leave the flag out", name)
		}
	}
	switch {
	case (f.file != "") == (len(groups)+len(f.rankings) > 0):
		return usagef("name either groups and rankings, or a --file\nFor details, run: tally query --help")
	case slices.Contains(f.holds, ""):
		return usagef("--hold is empty; give it a value, or leave the flag out")
	case len(f.parents) > 0 && len(f.rankings) == 0:
		return usagef("--prefix names a parent in a ranking, so it needs --ranking")
	case slices.Contains(f.parents, ""):
		return usagef("--prefix is empty; name a parent, or leave the flag out")
	case f.limit < 1 || f.limit > counter.RankEntriesMax:
		return usagef("--limit must be between 1 and %d", counter.RankEntriesMax)
	case f.count < 0 || f.count > 0 && !f.live:
		return usagef("--count needs --live, and must not be negative")
	case f.present != "" && !f.live:
		return usagef("--present needs --live")
	case f.present == "" && c.Flags().Changed("ttl"):
		return usagef("--ttl needs --present")
	}
	return exclusive(c, "live", "stale")
}

func (f *queryFlags) parts(groups []string) (parts []client.Part) {
	for _, group := range groups {
		parts = append(parts, client.Part{Group: group, Keys: f.keys, User: f.user})
		for _, key := range f.contributors {
			parts = append(parts, client.Part{Group: group, Contributors: key, Limit: f.limit})
		}
		for _, id := range f.holds {
			parts = append(parts, client.Part{Group: group, Hold: id})
		}
		if f.present != "" {
			parts = append(parts, client.Part{Group: group, Present: f.present, User: f.user, TTL: f.ttl})
		}
	}
	for _, name := range f.rankings {
		if len(f.parents) == 0 {
			parts = append(parts, client.Part{Ranking: name, Limit: f.limit})
		}
		for _, parent := range f.parents {
			parts = append(parts, client.Part{Ranking: name, Prefix: parent, Limit: f.limit})
		}
	}
	return parts
}

// parseQuery parses {"user": ..., "reads": [...]} or [...].
func parseQuery(text []byte) ([]client.Part, error) {
	var parsed struct {
		User  nonEmpty `json:"user"`
		Reads []struct {
			Group        string   `json:"group"`
			Contributors nonEmpty `json:"contributors"`
			Ranking      nonEmpty `json:"ranking"`
			Prefix       nonEmpty `json:"prefix"`
			Present      nonEmpty `json:"present"`
			Hold         nonEmpty `json:"hold"`
			Keys         []string `json:"keys"`
			User         nonEmpty `json:"user"`
			Limit        int      `json:"limit"`
			Order        nonEmpty `json:"order"`
			Around       nonEmpty `json:"around"`
			Users        []string `json:"users"`
			Groups       []string `json:"groups"`
			TTL          nonEmpty `json:"ttl"`
		} `json:"reads"`
	}
	var into any = &parsed
	if jsontext.Value(text).Kind() == '[' {
		into = &parsed.Reads
	}
	if err := json.Unmarshal(text, into, json.RejectUnknownMembers(true)); err != nil {
		return nil, fmt.Errorf("the query is not valid: %s\nFor an example, run: tally query --help", describeJSONError(text, err, "parts"))
	}
	if len(parsed.Reads) == 0 {
		return nil, errors.New("the query has no parts\nFor an example, run: tally query --help")
	}
	parts := make([]client.Part, len(parsed.Reads))
	for i, r := range parsed.Reads {
		if r.Contributors == "" && r.Ranking == "" && r.Hold == "" {
			r.User = cmp.Or(r.User, parsed.User)
		}
		if r.Order != "" && r.Order != "asc" && r.Order != "desc" {
			return nil, fmt.Errorf("part %d of the query, counted from 0: \"order\" must be asc or desc", i)
		}
		ttl, err := timetext.ParseDuration(cmp.Or(string(r.TTL), "0"))
		if err != nil {
			return nil, fmt.Errorf("part %d of the query, counted from 0: \"ttl\" must be a duration, such as 30s", i)
		}
		parts[i] = client.Part{
			Group: r.Group, Contributors: string(r.Contributors), Ranking: string(r.Ranking), Present: string(r.Present),
			Keys: r.Keys, User: string(r.User), Limit: r.Limit, Ascending: r.Order == "asc", Around: string(r.Around),
			Users: r.Users, Groups: r.Groups, TTL: ttl, Hold: string(r.Hold), Prefix: string(r.Prefix),
		}
	}
	return parts, nil
}

// namePart adds the index of the malformed part to err.
func namePart(err error) error {
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Operation != nil {
		return fmt.Errorf("%w\nThis is part %d of the query, counted from 0.", err, *refusal.Operation)
	}
	return err
}

func (p *program) showQuery(ctx context.Context, calls *client.Client, parts []client.Part, f *queryFlags) error {
	query := calls.Query
	if f.stale {
		query = calls.QueryStale
	}
	// A live query retries forever, so it also begins with a read, which reports wrong endpoints.
	result, err := query(ctx, parts...)
	if f.live && (err == nil || ctx.Err() != nil) {
		return showUpdates(ctx, p, calls.Live(ctx, parts...), f.count, func(result *client.QueryResult) document {
			return p.queryDocument(parts, result)
		})
	}
	if err == nil {
		err = p.print(p.queryDocument(parts, &result))
	}
	if err == nil && slices.ContainsFunc(result.Results, func(r client.PartResult) bool { return r.Err != nil }) {
		return exitError(exitFailure)
	}
	return err
}

// queryDocument returns the output of a query, and prints the errors of parts to standard error. For a
// live query, the rows and errors are only those of the parts that have changed.
func (p *program) queryDocument(parts []client.Part, result *client.QueryResult) (d document) {
	d.header = []string{"PART", "TYPE", "GROUP", "KEY", "USER", "VALUE", "RANK"}
	values := make([]any, len(parts))
	for i, r := range result.Results {
		var rows [][6]string
		values[i], rows = partOutput(&parts[i], r)
		if result.Changed != nil && !slices.Contains(result.Changed, i) {
			continue
		}
		if rows == nil {
			rows = [][6]string{{"empty", parts[i].Group}}
		}
		for _, row := range rows {
			d.rows = append(d.rows, append([]string{strconv.Itoa(i)}, row[:]...))
		}
		if r.Err != nil {
			fmt.Fprintf(p.Stderr, "tally: part %d: %v\n", i, r.Err)
		}
	}
	d.value = struct {
		Revision uint64 `json:"revision"`
		Results  []any  `json:"results"`
		Changed  []int  `json:"changed,omitempty"`
	}{result.Revision, values, result.Changed}
	return d
}

// partOutput returns the JSON of a result, and its rows: type, group, key, user, value and rank.
func partOutput(part *client.Part, r client.PartResult) (value any, rows [][6]string) {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	if refusal, ok := errors.AsType[*counter.Error](r.Err); ok {
		return map[string]any{"error": map[string]any{"code": refusal.Code, "detail": refusal.Detail}}, [][6]string{{"error", part.Group}}
	}
	switch {
	case r.Reading != nil:
		for _, c := range r.Reading.Counters {
			rows = append(rows, [6]string{"counter", part.Group, c.Key, "", number(c.Value)})
		}
		for _, c := range r.Reading.Contributions {
			rows = append(rows, [6]string{"contribution", part.Group, c.Key, part.User, number(c.Value)})
		}
		read := *r.Reading
		if part.User != "" && read.Contributions == nil {
			read.Contributions = []counter.Contribution{} // the output has the field even if it is empty
		}
		return readingJSON(read), rows
	case r.Hold != nil:
		for _, h := range r.Hold.Holds {
			rows = append(rows, [6]string{"hold", part.Group, h.Key, h.ID, number(h.Amount)})
		}
		return holdsDocument(part.Group, r.Hold.Holds).value, rows
	case r.Page != nil:
		for _, e := range r.Page.Entries {
			row := [6]string{"contributor", part.Group, part.Contributors, e.ID, number(e.Value), strconv.Itoa(e.Rank)}
			if part.Ranking != "" {
				row[0], row[1], row[2], row[3] = "ranking", e.ID, r.Page.Ranking.Key, ""
			}
			rows = append(rows, row)
		}
		return rankDocument(r.Page, counter.Name{Group: part.Group, Key: part.Contributors}).value, rows
	}
	return map[string]string{"group": part.Group, "key": part.Present}, [][6]string{{"present", part.Group, part.Present, part.User}}
}

// nonEmpty is an optional string in JSON. It refuses "" and null, which may come from a variable
// that is not set.
type nonEmpty string

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (s *nonEmpty) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	token, err := decoder.ReadToken()
	if err != nil {
		return err
	}
	if token.Kind() != '"' || token.String() == "" {
		return usagef("the value must be a string that is not empty")
	}
	*s = nonEmpty(token.String())
	return nil
}
