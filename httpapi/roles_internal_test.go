package httpapi

import (
	"os"
	"strings"
	"testing"

	"tally/internal/access/identity"
)

// TestRouteWithoutActionIsRefused: a route that does not say who may call it cannot be
// registered.
func TestRouteWithoutActionIsRefused(t *testing.T) {
	h := new(Handler)
	forgotten := route{name: "forgotten", method: "GET", path: "/v1/forgotten", class: reads, handle: (*call).livez}
	if err := h.register([]route{forgotten}); err == nil || !strings.Contains(err.Error(), "forgotten") {
		t.Errorf("got %v", err)
	}
}

// TestRolesAreDescribed compares the role that each route needs with docs/openapi.yaml,
// so that a wrong action in the route table is found.
func TestRolesAreDescribed(t *testing.T) {
	doc := loadDescription(t)
	for _, rt := range routes() {
		item := doc.Paths.Value(template(rt.path))
		if item == nil || item.GetOperation(rt.method) == nil {
			t.Errorf("%s is not described", rt.name)
			continue
		}
		operation := item.GetOperation(rt.method)
		described, _ := operation.Extensions["x-tally-role"].(string)
		if open := operation.Security != nil && len(*operation.Security) == 0; open {
			described = "anyone"
		}
		if needed := leastRole(rt.action); described != needed {
			t.Errorf("%s may be called by %s, described is %q", rt.name, needed, described)
		}
	}
}

// leastRole returns the lowest role that allows an action. All higher roles must allow
// it, too.
func leastRole(action identity.Action) string {
	if action == anyone {
		return "anyone"
	}
	least := "nobody"
	for _, role := range identity.Roles() {
		allowed := identity.Principal{Role: role}.Check(action) == nil
		switch {
		case allowed && least == "nobody":
			least = string(role)
		case !allowed && least != "nobody":
			return "no order"
		}
	}
	return least
}

func TestRoleTableIsDocumented(t *testing.T) {
	data, err := os.ReadFile("../docs/using/access.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(data), "<!-- roles:")
	text, _, _ = strings.Cut(text, "<!-- end of roles -->")
	word := map[bool]string{true: "yes", false: "no"}
	lines := 0
	for _, p := range identity.Permissions() {
		line := "| " + string(p.Action) + " |"
		for _, role := range identity.Roles() {
			line += " " + word[identity.Principal{Role: role}.Check(p.Action) == nil] + " |"
		}
		line += "\n"
		if !strings.Contains(text, line) {
			t.Errorf("docs/using/access.md lacks %s", line)
		}
		lines++
	}
	if got := strings.Count(text, "\n| ") - 1; got != lines { // without the header
		t.Errorf("docs/using/access.md has %d lines of roles, there are %d", got, lines)
	}
}
