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
//	timeline.js              the past of a group: charts, peaks, and who has made which change
//	changes.js               the only way to write: asks first, makes each change once, and shows its outcome
//	dialog.js                the question before a change
//	consequences.js          what setting or deleting a counter does to its holds and contributions
//	usage.js                 the data size by prefix
//	rankings.js              rankings, and the contributors of a counter
//	pages.js                 a list with pages
//	chart.js                 recent values, and their chart
//	uplot.js                 the library uPlot; "npm run uplot" in sdk/js copies it from its package
//	dom.js                   creates elements; names are text, never HTML
package console

import (
	"embed"
	"encoding/json/v2"
	"path"

	"tally/sdk"
)

//go:embed page
var page embed.FS

// File is one of the files that a browser loads.
type File struct {
	Type    string // for the header Content-Type
	Content []byte
}

// Page returns the page itself.
func Page() (File, bool) { return read(page, "page/index.html") }

// MembersName is the name under which the page loads the result of Members.
const MembersName = "members.json"

// Members returns the URLs of the members as a file. The page loads it again and again, so that it
// can continue on another node, also on one that it did not know at first.
func Members(urls []string) (File, bool) {
	content, err := json.Marshal(map[string][]string{"members": urls})
	return File{Type: "application/json", Content: content}, err == nil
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
