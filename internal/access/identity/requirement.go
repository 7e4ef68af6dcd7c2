package identity

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"slices"
	"strings"
)

// requirement is a claim that must have one of some values.
type requirement struct {
	claim  string
	values []string
}

// parseRequirements parses ProviderConfig.Require.
func parseRequirements(settings []string) (all []requirement, _ error) {
	for _, setting := range settings {
		claim, value, ok := strings.Cut(setting, "=")
		if !ok || claim == "" || strings.TrimSpace(claim) != claim {
			return nil, fmt.Errorf("oidc-require: %q is not CLAIM=VALUE, such as aal=aal2", setting)
		}
		i := slices.IndexFunc(all, func(r requirement) bool { return r.claim == claim })
		if i < 0 {
			i, all = len(all), append(all, requirement{claim: claim})
		}
		all[i].values = append(all[i].values, value)
	}
	return all, nil
}

// metBy reports whether the claims of a token meet the requirement.
func (r requirement) metBy(claims jsontext.Value) bool {
	value := findClaim(claims, r.claim)
	if value == nil {
		return slices.Contains(r.values, "")
	}
	var elements []jsontext.Value
	if value.Kind() != '[' || jsonv2.Unmarshal(value, &elements) != nil {
		elements = []jsontext.Value{value}
	}
	return slices.ContainsFunc(elements, func(element jsontext.Value) bool {
		var text string
		if jsonv2.Unmarshal(element, &text) != nil { // null decodes as ""
			text = string(element)
		}
		words := []string{text}
		if r.claim == "scope" || r.claim == "scp" { // RFC 8693, section 4.2, and its name in Entra ID
			words = strings.Fields(text)
		}
		return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(r.values, word) })
	})
}
