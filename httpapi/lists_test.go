package httpapi_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/testkit/manual"
)

// TestManualListsErrors generates the fields of an error from docs/openapi.yaml, with which the
// other tests compare every response, and the codes from counter.Codes.
func TestManualListsErrors(t *testing.T) {
	const page = "../docs/reference/errors.md"
	fields, properties := "", mustDescribe(t).Components.Schemas["Problem"].Value.Properties
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		fields += manual.Item("`" + name + "`: " + properties[name].Value.Description)
	}
	manual.Generated(t, page, "fields", fields)

	codes := "| code | status | errorCode | definite | meaning |\n|---|---|---|---|---|\n"
	for _, info := range counter.Codes() {
		errorCode, definite := "", "yes"
		if info.ErrorCode != 0 {
			errorCode = fmt.Sprint(info.ErrorCode)
		}
		if !info.Definite {
			definite = "**no**"
		}
		codes += fmt.Sprintf("| `%s` | %d | %s | %s | %s |\n", info.Code, info.Status, errorCode, definite, info.Title)
	}
	manual.Generated(t, page, "codes", codes)
}

// TestManualListsRoutes generates a list of routes for each tag of docs/openapi.yaml.
func TestManualListsRoutes(t *testing.T) {
	doc, lists := mustDescribe(t), make(map[string]string)
	routes := httpapi.Routes()
	slices.SortStableFunc(routes, func(a, b httpapi.Route) int { return strings.Compare(a.Path, b.Path) })
	for _, rt := range routes {
		operation := doc.Paths.Value(rt.Path).GetOperation(rt.Method)
		lists[operation.Tags[0]] += manual.Item(fmt.Sprintf("`%s %s`: %s.", rt.Method, rt.Path, operation.Summary))
	}
	for tag, list := range lists {
		manual.Generated(t, "../docs/reference/http.md", tag+" routes", list)
	}
}

func mustDescribe(t *testing.T) *openapi3.T {
	t.Helper()
	doc, err := description()
	if err != nil {
		t.Fatal(err)
	}
	return doc
}
