package client_test

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
)

// TestDeleteGroups: each request continues after the last one that was answered. An error is
// definite only if nothing can have been deleted.
func TestDeleteGroups(t *testing.T) {
	const first, second = "DELETE /v1/groups?prefix=room%3A", "DELETE /v1/groups?cursor=a&prefix=room%3A"
	some, rest := ok(`{"revision":5,"deletedGroups":3,"next":"a"}`), ok(`{"revision":6,"deletedGroups":2}`)
	for name, c := range map[string]struct {
		steps    []http.HandlerFunc
		requests []string
		deleted  int
		code     counter.Code // "" for none
	}{
		"in two steps":       {steps(some, rest), []string{first, second}, 5, ""},
		"without an answer":  {steps(reset, some, proxy(502), refuse(counter.NoLeader, nil), rest), []string{first, first, second, second, second}, 5, ""},
		"refused at once":    {steps(refuse(counter.Forbidden, nil)), []string{first}, 0, counter.Forbidden},
		"refused in between": {steps(some, refuse(counter.Forbidden, nil)), []string{first, second}, 3, counter.OutcomeUnknown},
		"refused after that": {steps(reset, refuse(counter.Forbidden, nil)), []string{first, first}, 0, counter.OutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := serve(t, c.steps...)
			deleted, err := dial(t, []client.Option{client.WithTimeout(time.Minute)}, server).DeleteGroups(t.Context(), "room:")
			if deleted != c.deleted || c.code == "" && err != nil || c.code != "" && !errors.Is(err, c.code) {
				t.Errorf("%d deleted, %v", deleted, err)
			}
			var requests []string
			for _, r := range server.requests() {
				requests = append(requests, r.method+" "+r.uri)
			}
			if !slices.Equal(requests, c.requests) {
				t.Errorf("requests %q", requests)
			}
		})
	}
}

// A node that never answers must not keep a call without a deadline for ever.
func TestDeleteGroupsGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := virtually(t, &script{steps: steps(hang)})
		if _, err := c.DeleteGroups(t.Context(), "room:"); !errors.Is(err, counter.OutcomeUnknown) {
			t.Errorf("got %v", err)
		}
	})
}
