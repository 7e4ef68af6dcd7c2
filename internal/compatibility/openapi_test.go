//go:build compatibility

package compatibility

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

func TestOpenAPI(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		before, after := describe(t, release), describe(t, checkout)
		report(t, "removed", missing(t, before.offered, after.offered))

		// A new route, or a new optional object, may require anything.
		var required []string
		for input, parent := range after.required {
			if _, known := before.required[input]; !known && slices.Contains(before.offered, parent) {
				required = append(required, input)
			}
		}
		slices.Sort(required)
		report(t, "newly required", required)
	})
}

// description is docs/openapi.yaml as lines such as "GET /v1/cluster reply 200 application/json .term".
type description struct {
	offered  []string
	required map[string]string // the inputs that a request must have, with the line of their parent
}

func describe(t *testing.T, tree string) *description {
	doc, err := openapi3.NewLoader().LoadFromFile(filepath.Join(tree, "docs/openapi.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	d := &description{required: map[string]string{}}
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			d.addRoute(method+" "+path, operation, slices.Concat(item.Parameters, operation.Parameters))
		}
	}
	return d
}

func (d *description) addRoute(route string, operation *openapi3.Operation, parameters openapi3.Parameters) {
	d.offered = append(d.offered, route)
	for _, p := range parameters {
		at := route + " " + p.Value.In + " " + p.Value.Name
		d.addSchema(at, p.Value.Schema, true, nil)
		if p.Value.Required {
			d.required[at] = route
		}
	}
	if body := operation.RequestBody; body != nil {
		for mediaType, content := range body.Value.Content {
			d.addSchema(route+" body "+mediaType, content.Schema, true, nil)
		}
		if body.Value.Required {
			d.required[route+" body"] = route
		}
	}
	for status, reply := range operation.Responses.Map() {
		at := route + " reply " + status
		d.offered = append(d.offered, at)
		for name, header := range reply.Value.Headers {
			d.addSchema(at+" header "+name, header.Value.Schema, false, nil)
		}
		for mediaType, content := range reply.Value.Content {
			d.addSchema(at+" "+mediaType, content.Schema, false, nil)
		}
	}
}

// addSchema adds the types, values and fields of a schema. outer has the schemas that contain it.
func (d *description) addSchema(at string, ref *openapi3.SchemaRef, input bool, outer []*openapi3.Schema) {
	d.offered = append(d.offered, at)
	if ref == nil || slices.Contains(outer, ref.Value) {
		return
	}
	outer = append(outer, ref.Value)
	for _, s := range alternatives(ref.Value) {
		for _, name := range s.Type.Slice() {
			d.offered = append(d.offered, at+" is "+name)
		}
		d.offered = append(d.offered, values(at, s)...)
		for name, field := range s.Properties {
			d.addSchema(at+" ."+name, field, input, outer)
			if input && s != ref.Value && slices.Contains(s.Required, name) {
				// A field such as op selects this alternative, with its required fields.
				for _, selected := range values(at+" ."+name, field.Value) {
					for _, required := range s.Required {
						d.required[selected+" with ."+required] = selected
					}
				}
			}
		}
		if s.Items != nil {
			d.addSchema(at+" []", s.Items, input, outer)
		}
		if s.AdditionalProperties.Schema != nil {
			d.addSchema(at+" .*", s.AdditionalProperties.Schema, input, outer)
		}
	}
	for _, name := range requiredFields(ref.Value) {
		if input {
			d.required[at+" ."+name] = at
		} else {
			d.offered = append(d.offered, at+" ."+name+" is always present")
		}
	}
}

// values returns a line for each value that s enumerates.
func values(at string, s *openapi3.Schema) (lines []string) {
	for _, value := range append(slices.Clone(s.Enum), s.Const) {
		if value != nil {
			lines = append(lines, fmt.Sprintf("%s = %#v", at, value))
		}
	}
	return lines
}

// alternatives returns s and all schemas that it is composed of.
func alternatives(s *openapi3.Schema) []*openapi3.Schema {
	all := []*openapi3.Schema{s}
	for _, part := range slices.Concat(s.AllOf, s.OneOf, s.AnyOf) {
		all = append(all, alternatives(part.Value)...)
	}
	return all
}

// requiredFields returns the fields that every value of s has, whichever alternative it matches.
func requiredFields(s *openapi3.Schema) []string {
	names := slices.Clone(s.Required)
	for _, part := range s.AllOf {
		names = append(names, requiredFields(part.Value)...)
	}
	var common []string
	for i, choice := range slices.Concat(s.OneOf, s.AnyOf) {
		own := requiredFields(choice.Value)
		if i == 0 {
			common = own
		}
		common = slices.DeleteFunc(common, func(name string) bool { return !slices.Contains(own, name) })
	}
	return append(names, common...)
}
