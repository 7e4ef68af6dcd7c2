package httpapi

import (
	"cmp"
	"strconv"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/httpapi/internal/watching"
	"tally/internal/encoding/opjson"
	"tally/internal/state/query"
)

// The routes for rankings of groups, and of the contributors of a counter.

func (c *call) listContributors() *counter.Error {
	return c.readRanks(query.Part{Kind: query.Contributors, Group: c.group, Key: c.key}, func(q counter.RankQuery) (counter.RankPage, *counter.Error) {
		return c.handler.service.Contributors(c.r.Context(), &c.caller, counter.Name{Group: c.group, Key: c.key}, q, c.query.stale)
	})
}

func (c *call) readRanking() *counter.Error {
	return c.readRanks(query.Part{Kind: query.Ranking, Ranking: c.name}, func(q counter.RankQuery) (counter.RankPage, *counter.Error) {
		return c.handler.service.Ranking(c.r.Context(), &c.caller, c.name, q, c.query.stale)
	})
}

// readRanks replies with the page that read returns, or starts a live query of the part.
func (c *call) readRanks(p query.Part, read func(counter.RankQuery) (counter.RankPage, *counter.Error)) (err *counter.Error) {
	p.Page = counter.RankQuery{Limit: cmp.Or(c.query.limit, query.DefaultLimit), Ascending: c.query.ascending, Around: c.query.around}
	if c.query.prefix != nil {
		p.Page.Prefix = *c.query.prefix
		if err := counter.CheckParent(p.Page.Prefix); err != nil {
			return err
		}
	}
	const onlyTop = "only the top of a ranking can be watched here; leave %s out"
	switch live := c.wantsLive(); {
	case live && c.query.around != "":
		return counter.Errorf(counter.InvalidRequest, onlyTop+", or use POST /v1/query", "around").WithParam("around")
	case live && c.query.cursor != nil:
		return counter.Errorf(counter.InvalidRequest, onlyTop, "cursor").WithParam("cursor")
	case live:
		return c.replyLive(watching.OneRanking, p)
	}
	if p.Page.After, err = c.pageBefore(isNotEmpty); err != nil {
		return err
	}
	page, err := read(p.Page)
	if err != nil {
		return err
	}
	encode.SetQuota(c.w.Header(), page.Quota)
	c.out = append(encode.AppendRanks(c.out, counter.Name{Group: p.Group, Key: p.Key}, &page, c.query.quoted), "}\n"...)
	return c.replyPage()
}

func (c *call) declareRanking() *counter.Error {
	ranking, err := c.body.RankingBody(c.name)
	if err != nil {
		return err
	}
	if err := c.handler.service.DeclareRanking(c.r.Context(), &c.caller, ranking); err != nil {
		return err
	}
	c.out = append(encode.AppendDeclaration(c.out, &ranking), "}\n"...)
	return c.replyJSON()
}

func (c *call) deleteRanking() *counter.Error {
	if err := c.handler.service.DeleteRanking(c.r.Context(), &c.caller, c.name); err != nil {
		return err
	}
	c.out = append(opjson.AppendString(append(c.out, `{"name":`...), c.name), "}\n"...)
	return c.replyJSON()
}

func (c *call) listRankings() *counter.Error {
	list, err := c.handler.service.Rankings(c.r.Context(), &c.caller)
	if err != nil {
		return err
	}
	c.out = append(c.out, `{"rankings":[`...)
	for i := range list {
		c.out = encode.AppendDeclaration(opjson.Comma(c.out), &list[i].Ranking)
		c.out = strconv.AppendBool(append(c.out, `,"ready":`...), list[i].Ready)
		c.out = append(opjson.AppendNumberField(c.out, "count", list[i].Count), '}')
	}
	c.out = append(c.out, "]}\n"...)
	return c.replyJSON()
}
