package httpapi

import (
	"cmp"
	"encoding/base64"

	"tally/counter"
	"tally/httpapi/internal/encode"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
)

// Limits of GET /v1/groups.
const (
	listLimit    = 100 // default page size
	listLimitMax = 1000
)

func (c *call) listGroups() *counter.Error {
	prefix := *cmp.Or(c.query.prefix, new(""))
	after, err := c.pageBefore(isGroup)
	if err != nil {
		return err
	}
	page, err := c.handler.service.List(c.r.Context(), &c.caller, prefix, after, cmp.Or(c.query.limit, listLimit), c.query.counters)
	if err != nil {
		return err
	}
	c.out = appendGroups(c.out, &page, c.query.quoted)
	return c.replyPage()
}

// pageBefore decodes the cursor and returns where the previous page ended, or "" for the first
// page. It is the inverse of encode.AppendNext.
func (c *call) pageBefore(valid func(end string) bool) (string, *counter.Error) {
	if c.query.cursor == nil {
		return "", nil
	}
	end, err := base64.RawURLEncoding.DecodeString(*c.query.cursor)
	if err != nil || !valid(string(end)) {
		return "", counter.Errorf(counter.InvalidRequest, "%s is not a cursor; send \"next\" of an earlier reply unchanged", hint.Shorten(*c.query.cursor)).WithParam("cursor")
	}
	return string(end), nil
}

func isGroup(text string) bool { return counter.CheckGroup(text) == nil }

func isNotEmpty(text string) bool { return text != "" }

// deleteGroups deletes the first groups with a prefix, in one batch. The client repeats the
// request with the cursor of the reply until there are no more.
func (c *call) deleteGroups() *counter.Error {
	prefix, err := c.deletedPrefix()
	if err != nil {
		return err
	}
	after, err := c.pageBefore(isGroup)
	if err != nil {
		return err
	}
	page, quota, err := c.handler.service.DeleteGroups(c.r.Context(), &c.caller, prefix, after, cmp.Or(c.query.limit, listLimitMax))
	if err != nil {
		return err
	}
	encode.SetQuota(c.w.Header(), quota)
	c.out = opjson.AppendRevision(c.out, page.Revision)
	c.out = opjson.AppendNumberField(c.out, "deletedGroups", len(page.Groups))
	c.out = append(appendNext(c.out, &page), "}\n"...)
	return c.replyJSON()
}

// deletedPrefix returns the prefix of the groups to delete. "" is accepted only with all=true,
// because a script may pass an empty variable by mistake.
func (c *call) deletedPrefix() (string, *counter.Error) {
	switch prefix := c.query.prefix; {
	case c.query.all && prefix != nil:
		return "", counter.Errorf(counter.InvalidRequest, "both a prefix and all=true are given; send one of them").WithParam("all")
	case c.query.all:
		return "", nil
	case prefix == nil || *prefix == "":
		return "", counter.Errorf(counter.InvalidRequest, "the prefix is empty; name the groups to delete, or send all=true to delete every group").WithParam("prefix")
	default:
		return *prefix, nil
	}
}

// appendGroups appends {"revision","groups","next"}. "next" is absent if there are no more.
func appendGroups(out []byte, page *counter.GroupPage, quoted bool) []byte {
	out = append(opjson.AppendRevision(out, page.Revision), `,"groups":[`...)
	for _, g := range page.Groups {
		out = opjson.AppendString(append(opjson.Comma(out), `{"group":`...), g.Group)
		out = opjson.AppendNumberField(out, "size", g.Size)
		out = opjson.AppendNumberField(out, "modRevision", g.ModRevision)
		if g.Counters != nil {
			out = opjson.AppendCounters(out, g.Counters, quoted)
			out = opjson.AppendExpires(out, g.Counters, g.Expires)
		}
		out = append(out, '}')
	}
	return append(appendNext(append(out, ']'), page), "}\n"...)
}

// appendNext appends the cursor of the next page, if there is one.
func appendNext(out []byte, page *counter.GroupPage) []byte {
	if !page.More {
		return out
	}
	return encode.AppendNext(out, true, page.Groups[len(page.Groups)-1].Group)
}
