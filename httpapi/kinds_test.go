package httpapi_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"tally/counter"
)

// TestKindsHaveRoutes calls, for each kind of operation, the route that changes
// several counters, the one that changes a single counter, and the batch. A kind that ends a hold
// or changes contributions has one route besides the batch.
func TestKindsHaveRoutes(t *testing.T) {
	for _, info := range counter.AllKinds() {
		several, single, operation := `{"counters":{"a":1}}`, `{"value":1}`, `"counters":{"a":1}`
		if info.TakesKeys {
			several, single, operation = "", "", `"keys":["a"]`
		}
		bodies := map[string]string{info.Word + "Counters": several, info.Word + "Counter": single}
		if info.EndsHold {
			bodies, operation = map[string]string{info.Word + "Hold": ""}, `"hold":"h"`
		}
		if info.Contributes {
			bodies, operation = map[string]string{strings.Replace(info.Word, "-c", "C", 1): single}, operation+`,"user":"u"`
		}
		if info.Kind == counter.Once {
			operation = `"id":"i","ttl":"1h"`
		}
		if info.Guards { // alone it would guard nothing
			clear(bodies)
		}
		bodies["batch"] = fmt.Sprintf(`{"operations":[{"op":%q,"group":"g",%s}]}`, info.Word, operation)
		for _, route := range slices.Sorted(maps.Keys(bodies)) {
			a := newAPI(t)
			method, path := describedRoute(t, route)
			if route == "deleteCounters" {
				path += "?key=a"
			}
			a.backend.give("g", map[string]int64{"a": 1})
			if info.EndsHold {
				a.do("POST", "/v1/groups/g/increase", `{"counters":{"a":1},"hold":"h","ttl":"1h"}`).ok()
			}
			before := len(a.backend.proposed)
			a.do(method, path, bodies[route]).ok()
			proposed := a.backend.proposed[before:]
			if len(proposed) != 1 || proposed[0].Operations[0].Kind != info.Kind {
				t.Errorf("%s %s proposed %+v, want one %s", method, path, proposed, info.Word)
			}
			// The test compares every reply with the description, and so these events.
			a.get("/v1/groups/g/watch?after=100&wait=0s").ok()
		}
	}
}

// describedRoute returns method and path of a route, for the group "g", the key "a", the
// hold "h" and the user "u".
func describedRoute(t *testing.T, name string) (method, path string) {
	t.Helper()
	doc, err := description()
	if err != nil {
		t.Fatal(err)
	}
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			if operation.OperationID == name {
				return method, strings.NewReplacer("{group}", "g", "{key}", "a", "{id}", "h", "{user}", "u").Replace(path)
			}
		}
	}
	t.Fatalf("docs/openapi.yaml has no operation %s", name)
	return "", ""
}

// TestKindsAreDescribed compares the operations and events of docs/openapi.yaml with all kinds.
func TestKindsAreDescribed(t *testing.T) {
	doc, err := description()
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, info := range counter.AllKinds() {
		if info.Kind != counter.Release && info.Kind != counter.Require && !info.Contributes { // these are reported as the change that they cause, if any
			want = append(want, info.Word)
		}
	}
	if got := describedWords(doc, "Operation", "op"); !slices.Equal(got, counter.KindWords()) {
		t.Errorf("the schema Operation has %v, want %v", got, counter.KindWords())
	}
	want = slices.Insert(want, slices.Index(want, "once"), "reset")
	if got := describedWords(doc, "Event", "type"); !slices.Equal(got, want) {
		t.Errorf("the schema Event has %v, want %v", got, want)
	}
}

func TestOptionsAreDescribedForTheirKinds(t *testing.T) {
	doc, err := description()
	if err != nil {
		t.Fatal(err)
	}
	for _, variant := range doc.Components.Schemas["Operation"].Value.OneOf {
		fields := variant.Value.Properties
		kind, _ := counter.ParseKind(fmt.Sprint(fields["op"].Value.Const))
		for _, option := range counter.Kind(0).Options() {
			if described, taken := fields[option] != nil, slices.Contains(kind.Options(), option); described != taken {
				t.Errorf("%s has %q: %t, want %t", variant.Ref, option, described, taken)
			}
		}
	}
}

// describedWords returns the values that a property can have in the variants of a schema.
func describedWords(doc *openapi3.T, schema, property string) (words []string) {
	for _, variant := range doc.Components.Schemas[schema].Value.OneOf {
		values := variant.Value.Properties[property].Value
		for _, word := range append(slices.Clone(values.Enum), values.Const) {
			if word != nil {
				words = append(words, word.(string))
			}
		}
	}
	return words
}
