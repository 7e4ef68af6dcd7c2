package httpapi

import (
	"cmp"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/encoding/opjson"
)

// The routes for what each user has given to a counter. Their ranking is in rankings.go.

func (c *call) readContribution() *counter.Error {
	reading, err := c.readContributions([]string{c.key}, c.user)
	if err != nil {
		return err
	}
	if len(reading.Contributions) == 0 { // the counter does not exist
		reading.Contributions = []counter.Contribution{{Key: c.key}}
	}
	result := counter.Result{Revision: reading.Revision, Outcomes: []counter.Outcome{{Contributions: reading.Contributions}}}
	c.out = opjson.AppendContribution(c.out, &result, &counter.Operation{Group: c.group, Contributor: c.user}, c.query.quoted)
	return c.replyJSON()
}

// readContributions is like Read, and adds the user's contribution to each counter.
func (c *call) readContributions(keys []string, user string) (counter.Reading, *counter.Error) {
	reading, err := c.handler.service.ReadContributions(c.r.Context(), &c.caller, c.group, keys, user, c.query.stale)
	encode.SetQuota(c.w.Header(), reading.Quota)
	if reading.Contributions == nil {
		reading.Contributions = []counter.Contribution{} // the reply has the field even if it is empty
	}
	return reading, err
}

// listContributions replies with the next contributions of a user.
func (c *call) listContributions() *counter.Error {
	after, err := c.pageBefore(isNotEmpty)
	if err != nil {
		return err
	}
	list, page, err := c.handler.service.ContributionsOf(c.r.Context(), &c.caller, c.user, after, cmp.Or(c.query.limit, listLimit))
	if err != nil {
		return err
	}
	c.out = append(opjson.AppendString(append(c.out, `{"user":`...), c.user), `,"contributions":[`...)
	for i := range list {
		c.out = opjson.AppendListedContribution(opjson.Comma(c.out), list[i].Group, &list[i].Contributions[0], c.query.quoted)
	}
	c.out = append(encode.AppendNext(append(c.out, ']'), page.More, page.Cursor), "}\n"...)
	return c.replyPage()
}

// withdrawAll removes the next contributions of a user, in one batch. The client repeats the request
// with the cursor of the reply until there is none.
func (c *call) withdrawAll() *counter.Error {
	after, err := c.pageBefore(isNotEmpty)
	if err != nil {
		return err
	}
	page, err := c.handler.service.WithdrawAll(c.r.Context(), &c.caller, c.user, after)
	if err != nil {
		return err
	}
	c.out = opjson.AppendString(append(c.out, `{"user":`...), c.user)
	c.out = opjson.AppendNumberField(c.out, "withdrawn", len(page.Names))
	c.out = append(encode.AppendNext(c.out, page.More, page.Cursor), "}\n"...)
	return c.replyJSON()
}
