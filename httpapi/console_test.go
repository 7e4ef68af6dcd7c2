package httpapi_test

import (
	"io/fs"
	"path"
	"regexp"
	"strings"
	"testing"

	"tally/counter"
	"tally/sdk"
)

// TestConsoleIsComplete loads the page, and all files that it names, as a browser would.
func TestConsoleIsComplete(t *testing.T) {
	a := newAPI(t)
	page := a.get("/console/")
	page.ok()
	if got := a.get("/console/members.json"); !strings.HasPrefix(got.body, `{"members":["http://127.0.0.1:8101`) {
		t.Errorf("the page cannot learn of the members: %s", got.body)
	}
	reference := regexp.MustCompile(`(?:src=|href=|from )["']([\w./]+\.\w+)["']`)
	seen := map[string]bool{}
	var load func(folder, text string)
	load = func(folder, text string) {
		for _, match := range reference.FindAllStringSubmatch(text, -1) {
			file := path.Join(folder, match[1])
			if !seen[file] {
				seen[file] = true
				got := a.get(file)
				got.ok()
				load(path.Dir(file), got.body)
			}
		}
	}
	load("/console", page.body)
	modules, err := fs.Glob(sdk.JavaScript, "js/src/*/*.js")
	if err != nil || len(modules) == 0 {
		t.Fatalf("no modules of the client: %v", err)
	}
	for _, module := range modules {
		if file := "/console/sdk/" + strings.TrimPrefix(module, "js/src/"); !seen[file] {
			t.Errorf("%s was not loaded, but %d others", file, len(seen))
		}
	}
	for _, target := range []string{"/console/none.js", "/console/..%2fconsole.go", "/console/sdk/require.cjs", "/console/sdk/", "/console/sdk/calls", "/console/sdk/calls/none.js"} {
		a.get(target).problem(counter.RouteNotFound)
	}
	if got := a.get("/console"); got.status != 308 || got.header.Get("Location") != "console/" {
		t.Errorf("/console: %d %v", got.status, got.header)
	}
}

// TestConsoleCallsOnlyMembers: the page holds an admin's token, so its policy names the members, if the node knows them.
func TestConsoleCallsOnlyMembers(t *testing.T) {
	a := newAPI(t)
	for second, want := range map[string]string{
		"https://B.example:443/tally": "'self' http://a.example:8101 https://b.example",
		"http://b;script-src":         "'self' http://a.example:8101",
		"":                            "'self' http: https:",
	} {
		a.backend.cluster.Members = []counter.Member{{ID: "n1", URL: "http://a.example:8101"}, {ID: "n2", URL: second}}
		if _, got, _ := strings.Cut(a.get("/console/").header.Get("Content-Security-Policy"), "connect-src "); got != want {
			t.Errorf("with a member at %q: got %q, want %q", second, got, want)
		}
	}
}

// TestConsoleCannotBeFramed: another site could make its visitors click the buttons of the console.
func TestConsoleCannotBeFramed(t *testing.T) {
	a := newAPI(t)
	for _, target := range []string{"/console/", "/console/index.html", "/console/%69ndex.html"} {
		if got := a.get(target); got.status == 200 && !strings.Contains(got.header.Get("Content-Security-Policy"), "frame-ancestors 'none'") {
			t.Errorf("%s can be shown in a frame", target)
		}
	}
}
