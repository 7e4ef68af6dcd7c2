// Package apidoc loads docs/openapi.yaml for tests that need everything a node can send.
//
// Code generators turn alternatives into unions, so the standard keywords describe only an ordinary
// JSON response. The forms that a request must ask for are in two extensions.
package apidoc

import (
	"fmt"
	"maps"

	"github.com/getkin/kin-openapi/openapi3"
	"go.yaml.in/yaml/v4"
)

type object = map[string]any

// Load parses a description, and rewrites x-tally-other-content and x-tally-int64-string as
// standard alternatives.
func Load(text []byte) (*openapi3.T, error) {
	var tree any
	if err := yaml.Unmarshal(text, &tree); err != nil {
		return nil, fmt.Errorf("parse the description: %w", err)
	}
	expand(tree)
	expanded, err := yaml.Marshal(tree)
	if err != nil {
		return nil, fmt.Errorf("expand the description: %w", err)
	}
	return openapi3.NewLoader().LoadFromData(expanded)
}

func expand(node any) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			expand(child)
		}
	case object:
		for _, child := range node {
			expand(child)
		}
		content, hasContent := node["content"].(object)
		if other, ok := node["x-tally-other-content"].(object); ok && hasContent {
			maps.Copy(content, other)
		}
		if node["x-go-type"] == "json.Number" {
			delete(node, "format") // a sum can exceed even the widest format
		}
		if node["x-tally-int64-string"] == true {
			number := maps.Clone(node)
			clear(node)
			node["oneOf"] = []object{number, {"type": "string", "pattern": "^-?(0|[1-9][0-9]*)$"}}
		}
	}
}
