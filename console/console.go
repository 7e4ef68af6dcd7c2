// Package console embeds the web page that every node serves at /console/. The page shows the
// cluster and its groups. It needs no build step: page/ has what browsers load, and uses the
// JavaScript client of package sdk.
//
//	index.html, console.css  the structure and the style
//	main.js                  starts the parts, and signs in
//	token.js                 what the token says about its holder
//	nodes.js                 chooses the node that the page calls
//	cluster.js               resources, members, elections and the most active groups
//	findings.js              the banner: what is wrong, or that the figures are stale
//	traffic.js               changes, latency and errors
//	callers.js               the busiest callers
//	groups.js, group.js      the list of groups; the counters and holds of one
//	changes.js               makes each change once, and shows it while it is pending or has failed
//	questions.js             what the page asks before it sets or deletes a counter
//	usage.js                 the data size by prefix
//	rankings.js              rankings, and the contributors of a counter
//	pages.js                 a list with pages
//	chart.js                 recent values, and their chart
//	uplot.js                 the library uPlot; "npm run uplot" in sdk/js copies it from its package
//	dom.js                   creates elements; names are text, never HTML
package console

import (
	"bytes"
	"embed"
	"html"
	"path"
	"strings"

	"tally/sdk"
)

//go:embed page
var page embed.FS

// File is one of the files that a browser loads.
type File struct {
	Type    string // for the header Content-Type
	Content []byte
}

// Page returns the page itself. It names the URLs of the members, so that it can continue on
// another node.
func Page(members []string) File {
	content, _ := page.ReadFile("page/index.html")
	urls := html.EscapeString(strings.Join(members, " "))
	return File{Type: types[".html"], Content: bytes.Replace(content, []byte("{{members}}"), []byte(urls), 1)}
}

// Asset returns a file that the page loads. The page itself is not an asset, because it must be
// served with a content security policy.
func Asset(name string) (File, bool) {
	if name == "index.html" {
		return File{}, false
	}
	return read(page, "page/"+name)
}

// Client returns a module of the JavaScript client.
func Client(name string) (File, bool) { return read(sdk.JavaScript, "js/src/"+name) }

func read(files embed.FS, name string) (File, bool) {
	content, err := files.ReadFile(name)
	return File{Type: types[path.Ext(name)], Content: content}, err == nil
}

var types = map[string]string{
	".css":  "text/css; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}
