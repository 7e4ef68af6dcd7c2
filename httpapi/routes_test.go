package httpapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"tally/counter"
	"tally/docs"
	"tally/internal/access/identity"
)

// TestRoutesAreDescribed compares the route table with docs/openapi.yaml in both
// directions.
func TestRoutesAreDescribed(t *testing.T) {
	doc := loadDescription(t)
	described := make(map[string]bool)
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			described[operation.OperationID+" "+method+" "+path] = true
		}
	}
	for _, rt := range routes() {
		line := rt.name + " " + rt.method + " " + template(rt.path)
		if !described[line] {
			t.Errorf("%s is not described", line)
		}
		delete(described, line)
		if rt.name != "" {
			compareParameters(t, doc, rt)
		}
	}
	for line := range described {
		t.Errorf("%s is described but does not exist", line)
	}
}

// compareParameters checks that the description has exactly the parameters of the
// route.
func compareParameters(t *testing.T, doc *openapi3.T, rt route) {
	item := doc.Paths.Value(template(rt.path))
	if item == nil || item.GetOperation(rt.method) == nil {
		return // already reported
	}
	operation := item.GetOperation(rt.method)
	got := map[string][]string{}
	for _, parameter := range append(slices.Clone(item.Parameters), operation.Parameters...) {
		got[parameter.Value.In] = append(got[parameter.Value.In], parameter.Value.Name)
	}
	var headers []string
	if rt.conditional {
		headers = append(headers, "If-Match")
	}
	if rt.conditional && !strings.HasSuffix(rt.path, ":key") {
		headers = append(headers, "If-None-Match")
	}
	if rt.method == "GET" && rt.action == identity.ReadCounters && slices.Contains(rt.query, "consistency") {
		headers = append(headers, "If-None-Match")
	}
	if rt.watches && rt.name != "openSocket" {
		headers = append(headers, "Last-Event-ID")
	}
	if slices.Contains(rt.query, "wait") {
		headers = append(headers, "Prefer")
	}
	if rt.class == mutates {
		headers = append(headers, "Idempotency-Key")
	}
	if !sameWords(got["query"], rt.query) || !sameWords(got["header"], headers) {
		t.Errorf("%s takes %v %v, described are %v %v", rt.name, rt.query, headers, got["query"], got["header"])
	}
	body := operation.RequestBody
	if (body == nil) != (rt.body == noBody) || body != nil && body.Value.Required == (rt.body == optionalBody) {
		t.Errorf("%s: the body is not as described", rt.name)
	}
}

func sameWords(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// template returns a path in the form of the description.
func template(path string) string {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		if name, found := strings.CutPrefix(segment, ":"); found {
			segments[i] = "{" + name + "}"
		}
	}
	return strings.Join(segments, "/")
}

func TestCodesAreDescribed(t *testing.T) {
	var want, got []string
	for _, info := range counter.Codes() {
		want = append(want, string(info.Code))
	}
	for _, word := range loadDescription(t).Components.Schemas["ProblemCode"].Value.Enum {
		got = append(got, word.(string))
	}
	if !slices.Equal(got, want) {
		t.Errorf("described %v\nexist %v", got, want)
	}
}

// TestDescriptionSuitsGenerators has the forms that break openapi-python-client: it omits an operation
// whose header has const, and raises an exception for a value that an enum lacks.
func TestDescriptionSuitsGenerators(t *testing.T) {
	doc := loadDescription(t)
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			for _, p := range slices.Concat(item.Parameters, operation.Parameters) {
				if p.Value.Schema.Value.Const != nil {
					t.Errorf("%s %s: the parameter %s has const; use enum", method, path, p.Value.Name)
				}
			}
		}
	}
	if err := doc.Components.Schemas["Problem"].Value.Properties["code"].Value.VisitJSON("of_a_later_release"); err != nil {
		t.Errorf("an unknown error code does not fit the description: %v", err)
	}
}

func loadDescription(t *testing.T) *openapi3.T {
	doc, err := openapi3.NewLoader().LoadFromData([]byte(docs.OpenAPI))
	if err != nil {
		t.Fatal(err)
	}
	return doc
}
