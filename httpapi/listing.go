package httpapi

import (
	"cmp"
	"encoding/base64"
	"strconv"
	"time"

	"tally/counter"
	"tally/identity"
)

// Limits of GET /v1/groups.
const (
	listLimit    = 100 // default page size
	listLimitMax = 1000
)

func (c *call) listGroups() *counter.Error {
	prefix := ""
	if c.query.prefix != nil {
		prefix = *c.query.prefix
	}
	verbs := []identity.Verb{identity.List}
	if c.query.counters {
		verbs = append(verbs, identity.Read)
	}
	if err := c.checkPrefix(prefix, verbs...); err != nil {
		return err
	}
	after, err := c.listedBefore()
	if err != nil {
		return err
	}
	ctx, cancel := c.context()
	defer cancel()
	page, failure := c.handler.config.Backend.List(ctx, prefix, after, cmp.Or(c.query.limit, listLimit), c.query.counters)
	if failure != nil {
		return c.asError(failure)
	}
	c.out = appendGroups(c.out, &page, c.query.quoted)
	return c.replyJSON()
}

// listedBefore decodes the cursor and returns the last group of the previous page, or "" for the
// first page.
func (c *call) listedBefore() (group string, err *counter.Error) {
	if c.query.cursor == nil {
		return "", nil
	}
	group, ok := decodeListCursor(*c.query.cursor)
	if !ok {
		err = notACursor(*c.query.cursor)
	}
	return group, err
}

// notACursor returns the error for an invalid page cursor.
func notACursor(text string) *counter.Error {
	return counter.Errorf(counter.InvalidRequest, "%s is not a cursor; send \"next\" of an earlier reply unchanged", shorten(text)).WithParam("cursor")
}

// deleteCountersMax limits a request to delete groups. After deleting this many counters, it
// stops at the end of the current group. Each deleted counter is an event, and watchers must
// keep up.
const deleteCountersMax = 1000

// deleteGroups deletes the first groups with a prefix, in one batch. The client repeats the
// request with the cursor of the reply until there are no more.
func (c *call) deleteGroups() *counter.Error {
	prefix, err := c.deletedPrefix()
	if err != nil {
		return err
	}
	if err := c.checkPrefix(prefix, identity.Delete); err != nil {
		return err
	}
	after, err := c.listedBefore()
	if err != nil {
		return err
	}
	ctx, cancel := c.context()
	defer cancel()
	limit := min(cmp.Or(c.query.limit, listLimitMax), c.operationsMax())
	page, failure := c.handler.config.Backend.List(ctx, prefix, after, limit, false)
	if failure != nil {
		return c.asError(failure)
	}
	m := counter.Mutation{Batch: true}
	for counters := 0; len(m.Operations) < len(page.Groups) && counters < deleteCountersMax; {
		g := &page.Groups[len(m.Operations)]
		m.Operations = append(m.Operations, counter.Operation{Kind: counter.Delete, Group: g.Group, All: true})
		counters += g.Size
	}
	revision := page.Revision
	if len(m.Operations) > 0 {
		deadline, _ := ctx.Deadline()
		c.timeout = time.Until(deadline) // listing and deleting share one timeout
		result, err := c.propose(&m)
		if err != nil {
			return err
		}
		revision = result.Revision
	}
	page.More = page.More || len(m.Operations) < len(page.Groups)
	page.Groups = page.Groups[:len(m.Operations)]
	c.out = append(c.out, `{"revision":`...)
	c.out = strconv.AppendUint(c.out, revision, 10)
	c.out = append(c.out, `,"deletedGroups":`...)
	c.out = strconv.AppendInt(c.out, int64(len(page.Groups)), 10)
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

// checkPrefix returns an error unless the caller is allowed each verb on every group whose ID
// begins with prefix.
func (c *call) checkPrefix(prefix string, verbs ...identity.Verb) *counter.Error {
	for _, verb := range verbs {
		if err := c.principal.CheckPrefix(verb, prefix); err != nil {
			return err
		}
	}
	return nil
}

// appendGroups appends {"revision","groups","next"}. "next" is absent if there are no more.
func appendGroups(out []byte, page *counter.GroupPage, quoted bool) []byte {
	out = append(out, `{"revision":`...)
	out = strconv.AppendUint(out, page.Revision, 10)
	out = append(out, `,"groups":[`...)
	for i, g := range page.Groups {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"group":`...)
		out = appendString(out, g.Group)
		out = append(out, `,"size":`...)
		out = strconv.AppendInt(out, int64(g.Size), 10)
		out = append(out, `,"modRevision":`...)
		out = strconv.AppendUint(out, g.ModRevision, 10)
		if g.Counters != nil {
			out = appendCounters(out, g.Counters, quoted)
			out = appendExpires(out, g.Counters, g.Expires)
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
	return appendStringField(out, "next", encodeListCursor(page.Groups[len(page.Groups)-1].Group))
}

// The cursor of a listing is the last group ID that the client has, in base64, so
// that clients treat it as opaque.

func encodeListCursor(group string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(group))
}

func decodeListCursor(cursor string) (group string, ok bool) {
	decoded, err := base64.RawURLEncoding.DecodeString(cursor)
	group = string(decoded)
	return group, err == nil && counter.CheckGroup(group) == nil
}
