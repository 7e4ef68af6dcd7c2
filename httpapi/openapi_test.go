package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"tally/docs"
)

// TestRepliesSuitGeneratedClients: generators make 32 bits of an integer without a format, and refuse
// the fields of later versions if the description does.
func TestRepliesSuitGeneratedClients(t *testing.T) {
	doc, err := openapi3.NewLoader().LoadFromData([]byte(docs.OpenAPI))
	if err != nil {
		t.Fatal(err)
	}
	large := regexp.MustCompile(`(?i)(revision|ms|index|term|value|sum|bytes)$`)
	eachReplySchema(doc, func(at string, s *openapi3.Schema) {
		if has := s.AdditionalProperties.Has; has != nil && !*has {
			t.Errorf("%s forbids unknown fields", at)
		}
		if s.Type.Is("integer") && large.MatchString(at) && s.Format != "int64" {
			t.Errorf("%s lacks format: int64", at)
		}
		for i, variant := range slices.Concat(s.OneOf, s.AnyOf) {
			if variant.Ref == "" && !variant.Value.Type.Is("string") { // a string needs no type of its own
				t.Errorf("variant %d of %s has no name; move it to the components", i, at)
			}
		}
	})
	for _, item := range doc.Paths.Map() {
		for _, operation := range item.Operations() {
			for _, response := range operation.Responses.Map() {
				if content := response.Value.Content; content["application/json"] != nil && len(content) > 1 {
					t.Errorf("%s has media types besides JSON; move them to x-tally-other-content", operation.OperationID)
				}
			}
		}
	}
}

// TestVariantsHaveDiscriminators checks that each variant has one value of its own, which generated
// clients fill in.
func TestVariantsHaveDiscriminators(t *testing.T) {
	doc, err := description()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"Operation", "Event"} {
		union := doc.Components.Schemas[name].Value
		for _, variant := range union.OneOf {
			word := fmt.Sprint(variant.Value.Properties[union.Discriminator.PropertyName].Value.Const)
			if got := union.Discriminator.Mapping[word].Ref; got == "" || got != variant.Ref {
				t.Errorf("%s maps %s to %q, want %q", name, word, got, variant.Ref)
			}
		}
	}
}

func TestUndescribedFieldsAreNoticed(t *testing.T) {
	for extra, described := range map[string]bool{"": true, `,"new":1`: false} {
		got := reply{
			status: http.StatusOK, header: http.Header{"Content-Type": {"application/json"}, "Etag": {`"0"`}, "X-Request-Id": {"1"}},
			body: `{"group":"g","revision":1,"modRevision":0,"counters":{}` + extra + `}`,
		}
		if err := checkDescribed(httptest.NewRequest("GET", "/v1/groups/g/counters", nil), "", got); (err == nil) != described {
			t.Errorf("%s: %v", got.body, err)
		}
	}
}

// eachReplySchema visits the schemas of all replies and of their parts.
func eachReplySchema(doc *openapi3.T, visit func(at string, s *openapi3.Schema)) {
	var walk func(string, *openapi3.SchemaRef)
	walk = func(at string, ref *openapi3.SchemaRef) {
		if ref == nil {
			return
		}
		s := ref.Value
		visit(at, s)
		for name, field := range s.Properties {
			walk(at+"."+name, field)
		}
		for _, part := range slices.Concat(s.OneOf, s.AnyOf, s.AllOf, openapi3.SchemaRefs{s.Items, s.AdditionalProperties.Schema}) {
			walk(at, part)
		}
	}
	for _, item := range doc.Paths.Map() {
		for _, operation := range item.Operations() {
			for _, response := range operation.Responses.Map() {
				for _, content := range response.Value.Content {
					walk(operation.OperationID, content.Schema)
				}
			}
		}
	}
}

// TestSetCounterKeepsItsArguments: many generators make positional arguments of parameters, so a new
// one comes last.
func TestSetCounterKeepsItsArguments(t *testing.T) {
	doc, err := openapi3.NewLoader().LoadFromData([]byte(docs.OpenAPI))
	if err != nil {
		t.Fatal(err)
	}
	parameters := doc.Paths.Find("/v1/groups/{group}/counters/{key}").Put.Parameters
	for i, want := range []string{"int64", "Idempotency-Key", "If-Match"} {
		if got := parameters[i].Value.Name; got != want {
			t.Errorf("parameter %d is %s, want %s", i, got, want)
		}
	}
}
