package service_test

import (
	"testing"

	"tally/counter"
	"tally/service"
	"tally/watch"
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
