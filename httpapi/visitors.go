package httpapi

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/encoding/opjson"
)

// What visitors without accounts need: their address, guests, and replies that caches may share.

// locate sets the address of the caller.
func (c *call) locate() { c.caller.Address = c.handler.locator.locate(c.r, c.conn) }

func (c *call) createGuest() *counter.Error {
	var authenticate func() (identity.Principal, error)
	if c.locate(); c.r.Header["Authorization"] != nil {
		authenticate = c.authenticate
	}
	user, token, err := c.handler.service.Guest(&c.caller, authenticate)
	if err != nil {
		return err
	}
	c.out = opjson.AppendString(append(c.out, `{"user":`...), user)
	c.out = append(opjson.AppendStringField(c.out, "token", token), "}\n"...)
	return c.replyJSON()
}

// isPublic reports whether a successful reply is the same for everyone, and may be old.
func (c *call) isPublic() bool {
	return c.caller.Principal.IsAnonymous() && c.query.stale && c.route.method == http.MethodGet && c.handler.config.PublicMaxAge > 0
}

// publish lets caches share the reply with this body. It reports whether the client has it already.
func (c *call) publish(body []byte) (notModified bool) {
	header := c.w.Header()
	header.Set("Cache-Control", fmt.Sprintf("public, max-age=%.0f", c.handler.config.PublicMaxAge.Seconds()))
	// One line, because nginx before 1.23 obeys only the last.
	vary := slices.Sorted(slices.Values(slices.Concat(header["Vary"], []string{"Authorization", "Origin"})))
	header.Set("Vary", strings.Join(slices.Compact(vary), ", "))
	header.Set("X-Request-Id", "public") // other clients must not see this client's
	return c.hasETag(publicTag(body), true)
}

// publicTag returns the ETag of a public reply. The group's revision would be a wrong tag: new rules
// change the body, and so does a token.
//
// A tag must never return to an earlier value. A cache that has missed the change in between would
// keep its old revision, and pages drop replies that are older than what they show. A modRevision
// ensures this, and the cluster's revision is then left out, because it changes with every other
// group. Rankings have no modRevision, and that of an empty group is always 0.
func publicTag(body []byte) uint64 {
	before, after, _ := bytes.Cut(body, []byte(`"revision":`))
	after = bytes.TrimLeft(after, "0123456789")
	if modRevision, found := bytes.CutPrefix(after, []byte(`,"modRevision":`)); found && modRevision[0] != '0' {
		return xxhash.Sum64(slices.Concat(before, after))
	}
	return xxhash.Sum64(body)
}
