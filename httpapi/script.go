package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/httpapi/internal/tallyjs"
)

// script replies with the module that defines the HTML elements. Every site may load it; the calls of
// the elements are checked like all others.
func (c *call) script() *counter.Error {
	script, err := c.handler.scripts.For(c.handler.scriptSettings())
	if err != nil {
		return c.handler.service.Classify(&c.caller, err)
	}
	header, body := c.w.Header(), script.Plain
	header.Set("Access-Control-Allow-Origin", "*")
	header.Set("Vary", "Accept-Encoding")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Request-Id", "public") // other clients must not see this client's
	c.cacheControl = []string{"public, max-age=3600"}
	if acceptsGzip(c.r.Header) {
		header.Set("Content-Encoding", "gzip")
		body = script.Gzip
	}
	if c.hasETag(xxhash.Sum64(body), true) {
		return c.replyWith(http.StatusNotModified, nil, nil)
	}
	return c.replyWith(http.StatusOK, []string{"text/javascript; charset=utf-8"}, body)
}

// scriptSettings tells the elements what visitors can do. It follows reloads of the rules.
func (h *Handler) scriptSettings() tallyjs.Settings {
	if needsNoTokens := h.hosts != nil; needsNoTokens {
		return tallyjs.Settings{LikesCreateCounters: true}
	}
	visitor, err := h.config.Authenticate(http.Header{})
	return tallyjs.Settings{NeedsTokens: true, LikesCreateCounters: err == nil && visitor.GuestsCreateCounters()}
}

func acceptsGzip(header http.Header) bool {
	for _, line := range header["Accept-Encoding"] {
		for item := range strings.SplitSeq(line, ",") {
			coding, weight, weighted := strings.Cut(strings.ReplaceAll(item, " ", ""), ";q=")
			if strings.EqualFold(coding, "gzip") {
				q, _ := strconv.ParseFloat(weight, 64)
				return !weighted || q > 0
			}
		}
	}
	return false
}
