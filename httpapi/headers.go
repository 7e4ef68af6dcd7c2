package httpapi

import (
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"tally/counter"
)

// decodeHeaders reads the headers that change what a request means. Such a header is an
// error if the route does not support it, because the client relies on its effect. Only
// reads ignore an idempotency key, because repeating a read is harmless. Every route accepts
// X-Tally-Timeout.
func (c *call) decodeHeaders() *counter.Error {
	if c.route.watches && countFields(c.r.Header) > watchFieldsMax {
		return counter.Errorf(counter.InvalidRequest, "the watch has more than %d header fields; send fewer", watchFieldsMax)
	}
	if err := c.decodeCondition(); err != nil {
		return err
	}
	if err := c.decodeTimeout(); err != nil {
		return err
	}
	return c.decodeIdempotencyKey()
}

// watchFieldsMax is how many header fields a watch can have. Even an empty field takes about 80 bytes
// of memory until the watch ends.
const watchFieldsMax = 200

func countFields(header http.Header) (count int) {
	for _, values := range header {
		count += len(values)
	}
	return count
}

func (c *call) decodeCondition() *counter.Error {
	match, hasMatch := c.r.Header["If-Match"]
	noneMatch, hasNoneMatch := c.r.Header["If-None-Match"]
	switch {
	case !hasMatch && !hasNoneMatch:
		return nil
	case !c.route.conditional && hasMatch:
		return notConditional().WithParam("If-Match")
	case !c.route.conditional:
		return notConditional().WithParam("If-None-Match")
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
	c.condition = counter.Condition{Checked: true, ModRevision: revision}
	return nil
}

func notConditional() *counter.Error {
	return counter.Errorf(counter.InvalidRequest, "only PUT /v1/groups/{group}/counters can be conditional; leave the header out")
}

// parseETag reads an If-Match header with one entity tag: a revision in quotation
// marks. Weak tags never match (RFC 9110, 13.1.1).
func parseETag(lines []string) (revision uint64, ok bool) {
	if len(lines) != 1 {
		return 0, false
	}
	text := strings.TrimSpace(lines[0])
	if len(text) < 3 || text[0] != '"' || text[len(text)-1] != '"' || !isDigits(text[1:len(text)-1]) {
		return 0, false
	}
	revision, err := strconv.ParseUint(text[1:len(text)-1], 10, 64)
	return revision, err == nil
}

// decodeTimeout sets c.timeout to Config.RequestTimeout, or to X-Tally-Timeout if that is shorter.
func (c *call) decodeTimeout() *counter.Error {
	c.timeout = c.handler.config.RequestTimeout
	lines, given := c.r.Header["X-Tally-Timeout"]
	if !given {
		return nil
	}
	timeout, err := time.ParseDuration(lines[0])
	if err != nil || timeout <= 0 || len(lines) > 1 {
		return counter.Errorf(counter.InvalidRequest, "X-Tally-Timeout takes one positive duration, such as 500ms or 2s").WithParam("X-Tally-Timeout")
	}
	if c.caller.UnderLimit() {
		// Otherwise a user could fill the queues with calls that end before the limit refuses them.
		timeout = max(timeout, counter.RefusalDelay)
	}
	c.timeout = min(c.timeout, timeout)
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
	case c.route.class != mutates:
		return counter.Errorf(counter.InvalidRequest, "this request takes no idempotency key; leave the header out")
	case len(keys) != 1:
		return counter.Errorf(counter.InvalidRequest, "the header is given %d times; send it once", len(keys))
	case keys[0] == "":
		return counter.Errorf(counter.InvalidRequest, "the idempotency key is empty; send 1 to %d characters", counter.IdempotencyKeyCharactersMax)
	}
	return counter.CheckIdempotencyKey(keys[0])
}

// checkContentType returns an error unless the headers declare the body as plain JSON.
func checkContentType(header http.Header) *counter.Error {
	if encoding := header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return counter.Errorf(counter.UnsupportedMediaType, "the body is encoded as %s; send it without Content-Encoding", shorten(encoding)).WithParam("Content-Encoding")
	}
	contentType := header.Get("Content-Type")
	if contentType == "application/json" {
		return nil
	}
	mediaType, parameters, err := mime.ParseMediaType(contentType)
	charset := parameters["charset"]
	if err != nil || mediaType != "application/json" || charset != "" && !strings.EqualFold(charset, "utf-8") {
		return counter.Errorf(counter.UnsupportedMediaType, "the body is said to be %s; add the header \"Content-Type: application/json\"", shorten(contentType)).WithParam("Content-Type")
	}
	return nil
}

// wantsPlainText reports whether the client prefers text/plain to JSON.
func wantsPlainText(header http.Header) bool { return prefers(header, "text/plain") }

// prefers reports whether the client prefers a media type to JSON (RFC 9110, 12.5.1).
func prefers(header http.Header, wanted string) bool {
	lines := header["Accept"]
	if len(lines) == 0 || len(lines) == 1 && lines[0] == "*/*" {
		return false
	}
	var other, json, anything float64
	for _, item := range strings.Split(strings.Join(lines, ","), ",") {
		mediaType, parameters, err := mime.ParseMediaType(item)
		if err != nil {
			continue
		}
		quality := 1.0
		if q, err := strconv.ParseFloat(parameters["q"], 64); err == nil {
			quality = q
		}
		switch mediaType {
		case wanted:
			other = quality
		case "application/json":
			json = quality
		case "application/*", "*/*":
			anything = max(anything, quality)
		}
	}
	// An explicit type wins a tie with a wildcard, as in "text/plain, */*".
	return other > json && other >= anything
}
