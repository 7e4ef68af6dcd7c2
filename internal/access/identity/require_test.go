package identity_test

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
	"tally/internal/access/identity"
)

func TestRequireNeedsThePermissionToRead(t *testing.T) {
	ann := ruled(t, liveRules, nil)
	writer := principal(t, jwt.MapClaims{"role": "service", "may": []identity.Verb{identity.Increase, identity.Set}})
	for _, c := range []struct {
		condition counter.Operation
		refusal   string
	}{
		{counter.Operation{Group: "poll:1", Keys: []string{"yes"}}, ""},
		{counter.Operation{Group: "poll:1", Keys: []string{"yes", "secret"}}, `keys: ["secret"], may: [read]`},
		{change(counter.Require, "poll:1", "secret", 0), `keys: ["secret"], may: [read]`},
		{counter.Operation{Group: "poll:1", All: true}, `{groups: ["poll:1"], may: [read]}`},
		{counter.Operation{Group: "live:1", All: true, Contributor: "ann"}, ""},
		{counter.Operation{Group: "live:1", All: true, Contributor: "bob"}, "may: [contributors]"},
		{counter.Operation{Group: "poll:1", Condition: counter.Condition{Checked: true}}, ""},
		{counter.Operation{Group: "other", Condition: counter.Condition{Checked: true}}, "may: [read]"},
	} {
		c.condition.Kind = counter.Require
		wantForbidden(t, c.condition, ann.CheckOperation(&c.condition), c.refusal)
		wantForbidden(t, c.condition, writer.CheckOperation(&c.condition), "the permission read")
	}
}
