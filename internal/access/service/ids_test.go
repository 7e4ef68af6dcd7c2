package service_test

import (
	"errors"
	"testing"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/events/watch"
)

// TestIDsOfOnceArePrivate: an ID often names a user, and belongs to no counter.
func TestIDsOfOnceArePrivate(t *testing.T) {
	s, _ := open(t, service.Config{})
	for rules, want := range map[string]counter.Code{
		"- {groups: [g], may: [watch]}":                          counter.Forbidden,
		"- {groups: [g], keys: [a], may: [watch, contributors]}": counter.Forbidden,
		"- {groups: [g], may: [watch, contributors]}":            "",
	} {
		request := &service.WatchRequest{Selections: []watch.Selection{{Group: "g", Once: true}}}
		wantCode(t, s.CheckWatch(&service.Caller{Principal: underRules(t, rules)}, request), want)
	}
}

// TestNewRulesEndAWatchOfIDs: otherwise the consumer would continue with events that lack their IDs.
func TestNewRulesEndAWatchOfIDs(t *testing.T) {
	const allowed = "- {groups: [g], may: [watch, contributors]}"
	s, b := open(t, service.Config{})
	b.hub.Restored(1)
	for rules, ends := range map[string]bool{allowed: false, "- {groups: [g], may: [watch]}": true} {
		w, refusal := s.Watch(t.Context(), &service.Caller{Principal: underRules(t, allowed)}, &service.WatchRequest{
			Selections: []watch.Selection{{Group: "g", Once: true}}, After: watch.Now,
			Authenticate: func() (identity.Principal, error) { return underRules(t, rules), nil },
		})
		if refusal != nil {
			t.Fatal(refusal)
		}
		s.KeysChanged()
		wantCode(t, w.Refusal(), "")
		if _, err := w.Poll(); errors.Is(err, counter.Forbidden) != ends {
			t.Errorf("%s: Poll returned %v", rules, err)
		}
		w.Close()
	}
}
