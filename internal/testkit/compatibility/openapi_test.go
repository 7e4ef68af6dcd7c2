//go:build compatibility

package compatibility

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"tally/internal/testkit/apidoc"
)

func TestOpenAPI(t *testing.T) {
	t.Parallel()
	before, after := describe(t, release(t)), describe(t, checkout)
	breaks := missing(t, before.offered, after.offered)

	// A new route, or a new optional object, may require anything.
	for input, parent := range after.required {
		if _, known := before.required[input]; !known && slices.Contains(before.offered, parent) {
			breaks = append(breaks, input+" is newly required")
		}
	}

	// Each form in which an input was accepted needs one that accepts at least as much.
	for input, forms := range before.forms {
		for _, old := range forms {
			var tighter []string
			if !slices.ContainsFunc(after.forms[input], func(form limits) bool {
				own := form.tighterThan(old)
				tighter = append(tighter, own...)
				return len(own) == 0
			}) {
				for _, limit := range tighter {
					breaks = append(breaks, input+" is narrowed by "+limit)
				}
			}
		}
	}
	slices.Sort(breaks)
	report(t, slices.Compact(breaks))
}

// description is docs/openapi.yaml as lines such as "GET /v1/cluster reply 200 application/json .term".
type description struct {
	offered  []string
	required map[string]string   // the inputs that a request must have, with the line of their parent
	forms    map[string][]limits // of each input, one for each alternative
}

func describe(t *testing.T, tree string) *description {
	text, err := os.ReadFile(filepath.Join(tree, "docs/openapi.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	doc, err := apidoc.Load(text)
	if err != nil {
		t.Fatal(err)
	}
	d := &description{required: map[string]string{}, forms: map[string][]limits{}}
	for path, item := range doc.Paths.Map() {
		for method, operation := range item.Operations() {
			d.addRoute(method+" "+path, operation, slices.Concat(item.Parameters, operation.Parameters))
		}
	}
	d.addSchema("ProblemCode", doc.Components.Schemas["ProblemCode"], false, nil) // no route refers to it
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
	if input {
		d.forms[at] = append(d.forms[at], forms(ref.Value)...)
	}
	for _, s := range alternatives(ref.Value) {
		for _, name := range s.Type.Slice() {
			d.offered = append(d.offered, at+" is "+name)
		}
		d.offered = append(d.offered, values(at, s)...)
		if input && s.Default != nil {
			d.offered = append(d.offered, fmt.Sprintf("%s has the default %#v", at, s.Default))
		}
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
		if input && s.PropertyNames != nil {
			d.addSchema(at+" names", s.PropertyNames, input, outer)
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

// limits has the constraints of a schema. A lower number is tighter, so a minimum is negated. A
// constraint that is not a number has the value 0.
type limits map[string]float64

func (l limits) tighterThan(old limits) (names []string) {
	for name, limit := range l {
		if before, known := old[name]; !known || limit < before {
			names = append(names, name)
		}
	}
	return names
}

// forms returns the limits of each alternative that a value of s can match.
func forms(s *openapi3.Schema) []limits {
	own := limits{}
	for name, limit := range map[string]*uint64{"maxLength": s.MaxLength, "maxItems": s.MaxItems, "maxProperties": s.MaxProps} {
		if limit != nil {
			own[name] = float64(*limit)
		}
	}
	for name, limit := range map[string]uint64{"minLength": s.MinLength, "minItems": s.MinItems, "minProperties": s.MinProps} {
		if limit > 0 {
			own[name] = -float64(limit)
		}
	}
	if s.Max != nil {
		own["maximum"] = *s.Max
	}
	if s.Min != nil {
		own["minimum"] = -*s.Min
	}
	for name, set := range map[string]bool{
		"pattern " + s.Pattern:        s.Pattern != "",
		"enum":                        s.Enum != nil || s.Const != nil, // a lost value is a removed line
		"uniqueItems":                 s.UniqueItems,
		"propertyNames":               s.PropertyNames != nil,
		"additionalProperties: false": s.AdditionalProperties.Has != nil && !*s.AdditionalProperties.Has,
	} {
		if set {
			own[name] = 0
		}
	}
	all := []limits{own}
	// narrow adds the limits of one of the choices to each form.
	narrow := func(choices ...*openapi3.SchemaRef) (narrowed []limits) {
		for _, choice := range choices {
			for _, inner := range forms(choice.Value) {
				for _, outer := range all {
					both := maps.Clone(outer)
					for _, name := range inner.tighterThan(outer) {
						both[name] = inner[name]
					}
					narrowed = append(narrowed, both)
				}
			}
		}
		return narrowed
	}
	for _, part := range s.AllOf {
		all = narrow(part)
	}
	if choices := slices.Concat(s.OneOf, s.AnyOf); len(choices) > 0 {
		all = narrow(choices...)
	}
	return all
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
