package message

import (
	"testing"

	"tally/counter"
	"tally/internal/replication/peer"
)

// The texts in these tests are those of 0.23.0. They must stay if this build changes its own.

func TestRemovalIsRecognizedWithoutItsCode(t *testing.T) {
	const advice = " was removed from the cluster; start the node with an empty data directory and join it under a new ID"
	for name, c := range map[string]struct {
		refusal peer.RefusedError
		want    bool
	}{
		"only the code":                     {peer.RefusedError{Reason: "other words", Removed: true}, true},
		"only the text":                     {peer.RefusedError{Reason: "n1" + advice}, true},
		"an ID that begins with this one":   {peer.RefusedError{Reason: "n10" + advice}, false},
		"an ID that ends with this one":     {peer.RefusedError{Reason: "eu-n1" + advice}, false},
		"a refusal that recommends removal": {peer.RefusedError{Reason: "n1 has lost its data; remove n1 from the cluster"}, false},
	} {
		if got := IsRemoval(&c.refusal, "n1"); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestRefusalsOfThePreviousReleaseReceiveTheirReasons(t *testing.T) {
	const (
		backlog = "very many holds or contributions of this group have expired, and are still being undone; nothing was changed; try again soon"
		quota   = `the prefix "a:" has reached its memory quota of 100 bytes, and the write would add to it; delete data under this prefix, or raise --prefix-bytes-max`
	)
	for _, c := range []struct {
		code   counter.Code
		detail string
		want   counter.Reason
	}{
		{counter.Overloaded, backlog, counter.ReasonBacklog},
		{counter.StateFull, quota, counter.ReasonQuota},
		{counter.StateFull, "a prefix has reached its memory quota; delete data under that prefix, or raise --prefix-bytes-max", counter.ReasonQuota},
		{counter.Overloaded, "another membership change is in progress; try again later", ""},
		{counter.StateFull, "delete data, or raise --state-bytes-max", ""},
		// A write with an unknown outcome must never look like one that is safe to repeat.
		{counter.OutcomeUnknown, backlog, ""},
		{counter.InvalidRequest, quota, ""},
	} {
		_, refusal, err := DecodeReply(AppendRefusal(nil, &counter.Error{Code: c.code, Detail: c.detail}))
		if err != nil || refusal.Reason != c.want || refusal.Detail != c.detail {
			t.Errorf("%s %q: got %#v, %v; want the reason %q", c.code, c.detail, refusal, err, c.want)
		}
	}
}

func TestReasonOfARefusalDoesNotDependOnItsText(t *testing.T) {
	sent := counter.Errorf(counter.StateFull, "other words").WithReason(counter.ReasonQuota)
	if _, refusal, err := DecodeReply(AppendRefusal(nil, sent)); err != nil || refusal.Reason != counter.ReasonQuota {
		t.Errorf("got %#v, %v", refusal, err)
	}
}
