package httpapi_test

import (
	"regexp"
	"strings"
	"testing"

	"tally/httpapi"
)

// routeRow matches a row of the manual's tables of routes: the method, the path and the purpose.
var routeRow = regexp.MustCompile("(?m)^\\| `([A-Z]+) (\\S+)` \\| (.*) \\|$")

// TestManualListsAllRoutes checks that the manual lists exactly the routes that exist, each once and
// with a link. The tests in docs check where the links lead.
func TestManualListsAllRoutes(t *testing.T) {
	const (
		page        = "../docs/reference/http.md"
		counterPath = "/v1/groups/{group}/counters/{key}" // which the page can shorten to "..."
	)
	unlisted := make(map[string]bool)
	for _, rt := range httpapi.Routes() {
		unlisted[rt.Method+" "+rt.Path] = true
	}
	for _, row := range routeRow.FindAllStringSubmatch(readPage(t, page), -1) {
		method, path, purpose := row[1], row[2], row[3]
		route := method + " " + strings.Replace(path, "...", counterPath, 1)
		if !unlisted[route] {
			t.Errorf("%s lists %s twice, or the route does not exist", page, route)
		}
		if !strings.Contains(purpose, "](") {
			t.Errorf("%s does not link %s to a guide", page, route)
		}
		delete(unlisted, route)
	}
	for route := range unlisted {
		t.Errorf("%s does not list %s; add a row under \"Routes\"", page, route)
	}
}
