package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"tally/console"
	"tally/counter"
)

// The console, a web page. It is public, and calls the API with the token of its user.

func (c *call) console() *counter.Error {
	header := c.w.Header()
	header["Content-Security-Policy"] = []string{consolePolicy(c.handler.config.Backend.Addresses().Members)}
	header["Referrer-Policy"] = []string{"no-referrer"}
	return c.replyFile(console.Page())
}

func (c *call) consoleAsset() *counter.Error {
	if c.file == console.MembersName {
		return c.replyFile(console.Members(c.handler.config.Backend.MemberURLs()))
	}
	return c.replyFile(console.Asset(c.file))
}

func (c *call) consoleClient() *counter.Error { return c.replyFile(console.Client(c.file)) }

func (c *call) replyFile(file console.File, found bool) *counter.Error {
	if !found {
		return c.notFound()
	}
	c.w.Header()["X-Content-Type-Options"] = []string{"nosniff"}
	c.out = append(c.out, file.Content...)
	return c.reply(http.StatusOK, []string{file.Type})
}

// redirectToConsole adds the slash that is missing from the URL. The location is relative, because
// a proxy may serve the node below a path.
func (c *call) redirectToConsole() *counter.Error {
	c.w.Header()["Location"] = []string{"console/"}
	return c.reply(http.StatusPermanentRedirect, nil)
}

// consolePolicy lets the page load only files of this node, and call only the members. Nothing can
// add scripts: neither inline, nor by setting HTML (require-trusted-types-for).
//
// A policy is fixed when the page loads. So a node that does not know every member's URL yet, as
// after it has restarted alone, cannot limit the calls.
func consolePolicy(members []counter.Member) string {
	policy := "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; connect-src 'self'"
	if len(members) == 0 || slices.ContainsFunc(members, func(m counter.Member) bool { return m.URL == "" }) {
		return policy + " http: https:"
	}
	sources := []string{policy}
	for _, member := range members {
		if origin := originOf(member.URL); origin != "" && !strings.ContainsAny(origin, ";,") {
			sources = append(sources, origin)
		}
	}
	return strings.Join(sources, " ")
}

// originOf returns the origin of a URL as browsers send it, or "".
func originOf(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return ""
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
}
