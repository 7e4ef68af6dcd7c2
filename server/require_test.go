package server_test

import (
	"net/http"
	"testing"
	"time"

	"tally/internal/access/identity"
)

func TestUsersSendConditionsOnlyWithAChange(t *testing.T) {
	const condition, change = `{"op":"require","group":"g","counters":{"closed":0}}`, `{"op":"increase","group":"g","counters":{"n":1}}`
	runAudited(t, 1, func(t *testing.T, c audited) {
		n := c.WaitLeader()
		for _, test := range []struct {
			role       identity.Role
			operations string
			want       int
		}{
			{identity.RoleUser, condition, http.StatusForbidden},
			{identity.RoleUser, condition + "," + change, http.StatusOK},
			{identity.RoleService, condition, http.StatusOK},
		} {
			header := bearer(c.token("ann", test.role, time.Now()))
			if got := n.DoWith(header, "POST", "/v1/batch", `{"operations":[`+test.operations+`]}`); got.Status != test.want {
				t.Errorf("%+v: got %+v", test, got)
			}
		}
	})
}
