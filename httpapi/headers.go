package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/internal/encoding/timetext"
)

// decodeHeaders reads the headers that change what a request means. Such a header is an
// error if the route does not support it, because the client relies on its effect. Only
// reads ignore an idempotency key and If-None-Match, because a full reply is harmless. Every route accepts
// X-Tally-Timeout.
func (c *call) decodeHeaders() *counter.Error {
	if c.route.watches {
		if err := checkWatchFields(c.r.Header); err != nil {
			return err
		}
	}
	if err := c.decodeCondition(); err != nil {
		return err
	}
	if err := c.decodeTimeout(); err != nil {
		return err
	}
	c.hurryIfCutOff()
	return c.decodeIdempotencyKey()
}

// watchFieldsMax is how many header fields a watch can have. Even an empty field takes about 80 bytes
// of memory until the watch ends.
const watchFieldsMax = 200

func checkWatchFields(header http.Header) *counter.Error {
	count := 0
	for _, values := range header {
		count += len(values)
	}
	if count > watchFieldsMax {
		return counter.Errorf(counter.InvalidRequest, "the watch has more than %d header fields; send fewer", watchFieldsMax)
	}
	return nil
}

func (c *call) decodeCondition() *counter.Error {
	match, hasMatch := c.r.Header["If-Match"]
	noneMatch, hasNoneMatch := c.r.Header["If-None-Match"]
	switch {
	case !hasMatch && (!hasNoneMatch || c.route.class == reads):
		return nil
	case !c.route.conditional && hasMatch:
		return notConditional().WithParam("If-Match")
	case !c.route.conditional:
		return notConditional().WithParam("If-None-Match")
	case hasNoneMatch && c.key != "": // the client means the counter, but the condition would test its group
		return counter.Errorf(counter.InvalidRequest, "a PUT of one counter takes no If-None-Match; read the group, and send its ETag in If-Match").WithParam("If-None-Match")
	case hasMatch && hasNoneMatch:
		return counter.Errorf(counter.InvalidRequest, "If-Match and If-None-Match are both given; send one of them").WithParam("If-None-Match")
	case hasNoneMatch && (len(noneMatch) != 1 || noneMatch[0] != "*"):
		return counter.Errorf(counter.InvalidRequest, "If-None-Match takes only *, which means that the group must have no counters").WithParam("If-None-Match")
	case hasNoneMatch:
		c.condition = counter.Condition{Checked: true}
		return nil
	}
	revision, ok := parseETag(match)
	if !ok {
		return counter.Errorf(counter.InvalidRequest, "If-Match takes one ETag of this group, such as \"42\" with its quotation marks").WithParam("If-Match")
	}
	c.condition = counter.AtModRevision(revision)
	return nil
}

func notConditional() *counter.Error {
	return counter.Errorf(counter.InvalidRequest, "only a PUT of counters can be conditional, so nothing was done; send a batch with \"require\"")
}

// parseETag reads an If-Match header with one entity tag: a revision in quotation
// marks. Against RFC 9110, 13.1.1, it accepts a weak tag. Proxies weaken the tags of replies that they
// compress, and the revision still identifies the counters exactly.
func parseETag(lines []string) (revision uint64, ok bool) {
	if len(lines) != 1 {
		return 0, false
	}
	text := strings.TrimPrefix(strings.TrimSpace(lines[0]), "W/")
	if len(text) < 3 || text[0] != '"' || text[len(text)-1] != '"' || !decode.IsDigits(text[1:len(text)-1]) {
		return 0, false
	}
	revision, err := strconv.ParseUint(text[1:len(text)-1], 10, 64)
	return revision, err == nil
}

// notModified is hasETag for a reading. A public reply gets its ETag later, from publish.
func (c *call) notModified(reading *counter.Reading) bool {
	return !c.isPublic() && c.hasETag(reading.ModRevision, reading.ModRevision != 0)
}

// hasETag sets the ETag of the reply, and reports whether If-None-Match names it (RFC 9110, 13.1.2).
func (c *call) hasETag(number uint64, exists bool) bool {
	etag := `"` + strconv.FormatUint(number, 10) + `"`
	c.w.Header()["Etag"] = []string{etag}
	for _, line := range c.r.Header["If-None-Match"] {
		for tag := range strings.SplitSeq(line, ",") {
			if tag = strings.TrimSpace(tag); strings.TrimPrefix(tag, "W/") == etag || tag == "*" && exists {
				return true
			}
		}
	}
	return false
}

// decodeTimeout reads X-Tally-Timeout.
func (c *call) decodeTimeout() *counter.Error {
	lines, given := c.r.Header["X-Tally-Timeout"]
	if !given {
		return nil
	}
	timeout, err := timetext.ParseDuration(lines[0])
	if err != nil || timeout <= 0 || len(lines) > 1 {
		return counter.Errorf(counter.InvalidRequest, "X-Tally-Timeout takes one positive duration, such as 500ms or 2s").WithParam("X-Tally-Timeout")
	}
	c.caller.Timeout = timeout
	return nil
}

// decodeIdempotencyKey reads and validates the Idempotency-Key header.
func (c *call) decodeIdempotencyKey() *counter.Error {
	keys, given := c.r.Header["Idempotency-Key"]
	if !given || c.route.class == reads {
		return nil
	}
	if err := c.checkIdempotencyKey(keys); err != nil {
		return err.WithParam("Idempotency-Key")
	}
	c.idempotencyKey = keys[0]
	return nil
}

func (c *call) checkIdempotencyKey(keys []string) *counter.Error {
	switch {
	case c.route.class == mutatesEach:
		return counter.Errorf(counter.InvalidRequest, "a bulk request has no idempotency key; give each change its own, as \"idempotencyKey\"")
	case c.route.class != mutates:
		return counter.Errorf(counter.InvalidRequest, "this request takes no idempotency key; leave the header out")
	case len(keys) != 1:
		return counter.Errorf(counter.InvalidRequest, "the header is given %d times; send it once", len(keys))
	case isRepetition(keys[0]):
		return counter.Errorf(counter.InvalidRequest, "the header repeats one key, with commas between the copies; set the header instead of appending to it, "+
			"or enclose a key that looks like this in quotation marks")
	case keys[0] == "":
		return counter.Errorf(counter.InvalidRequest, "the idempotency key is empty; send 1 to %d characters", counter.IdempotencyKeyCharactersMax)
	}
	return counter.CheckIdempotencyKey(keys[0])
}

// isRepetition reports whether a header's value is a list of equal values, such as "K, K". Libraries
// and proxies join repeated header lines in that way. The repeated value can contain commas itself.
func isRepetition(value string) bool {
	if !strings.Contains(value, ",") {
		return false
	}
	items := strings.ReplaceAll(value, ", ", ",") + ","
	// A text is a repetition if it also occurs in the middle of two copies of itself.
	return strings.Contains(items[1:]+items[:len(items)-1], items)
}
