package httpapi

import (
	"net/http"
	"slices"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/httpapi/internal/watching"
	"tally/internal/encoding/opjson"
	"tally/internal/state/query"
)

// The route for queries, and what makes a read live.

func (c *call) runQuery() *counter.Error {
	parts, err := c.body.QueryBody(c.handler.service.PartsMax(&c.caller))
	if err != nil {
		return err
	}
	c.items = len(parts)
	if c.wantsLive() {
		return c.replyLive(watching.WholeQuery, parts...)
	}
	reply, err := c.handler.service.Query(c.r.Context(), &c.caller, parts, c.query.stale)
	if err != nil {
		return err
	}
	encode.SetQuota(c.w.Header(), reply.Quota)
	c.out = append(opjson.AppendRevision(c.out, reply.Revision), `,"results":[`...)
	for i := range parts {
		c.out = encode.AppendResult(opjson.Comma(c.out), &parts[i], &reply.Results[i], c.query.quoted)
	}
	c.out = append(c.out, "]}\n"...)
	return c.replyPage()
}

var varyOfLive = []string{"Accept", "Prefer"}

// wantsLive reports whether a read asks for a long poll or a stream.
func (c *call) wantsLive() bool {
	header := c.w.Header()
	header["Vary"] = slices.Concat(header["Vary"], varyOfLive)
	return c.query.watch.WantsLive(c.r)
}

// replyLive starts a live query.
func (c *call) replyLive(form watching.Form, parts ...query.Part) (err *counter.Error) {
	if c.exchange != nil {
		return counter.Errorf(counter.InvalidRequest, `a request on a socket cannot wait for changes; send the message "query" instead`).WithParam("path")
	}
	if err := checkWatchFields(c.r.Header); err != nil {
		return err
	}
	if err := c.admitWatch(); err != nil {
		return err
	}
	request := c.watchCall()
	if c.watchReply, err = request.Live(form, parts, c.query.stale); err == nil {
		c.status = http.StatusOK
	}
	return err
}
