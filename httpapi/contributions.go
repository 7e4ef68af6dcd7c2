package httpapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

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
	filter := filterOfCursor(c.query.keys)
	if after != "" {
		var isSame bool
		if after, isSame = strings.CutPrefix(after, filter); !isSame || strings.HasPrefix(after, filterMark) {
			return counter.Errorf(counter.InvalidRequest, `the cursor belongs to a request with other keys; repeat the same "key" parameters on every page`).WithParam("cursor")
		}
	}
	page, err := c.handler.service.WithdrawAll(c.r.Context(), &c.caller, c.user, c.query.keys, after)
	if err != nil {
		return err
	}
	c.out = opjson.AppendString(append(c.out, `{"user":`...), c.user)
	c.out = opjson.AppendNumberField(c.out, "withdrawn", len(page.Names))
	c.out = append(encode.AppendNext(c.out, page.More, filter+page.Cursor), "}\n"...)
	return c.replyJSON()
}

// filterMark begins the cursor of a removal that names keys. It sorts after every counter, so a node
// that takes such a cursor for a plain one finds nothing to remove.
const filterMark = "\xff\xff"

// filterOfCursor returns the text with which the cursors of a removal begin. It ties them to the keys,
// because a later page that forgot the keys would remove all other contributions.
func filterOfCursor(keys []string) string {
	if len(keys) == 0 {
		return ""
	}
	return fmt.Sprintf("%s%016x", filterMark, xxhash.Sum64(fmt.Appendf(nil, "%q", slices.Sorted(slices.Values(keys)))))
}
