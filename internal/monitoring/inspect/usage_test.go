package inspect_test

import (
	"testing"

	"tally/internal/monitoring/inspect"
)

func TestPartOf(t *testing.T) {
	for _, c := range []struct {
		prefix   string
		depth    int
		id, want string
	}{
		{"", 1, "tenant:acme:1", "tenant:"},
		{"", 2, "tenant:acme/1", "tenant:acme/"},
		{"", 3, "tenant:acme:1", "tenant:acme:1"},
		{"tenant", 1, "tenant:acme:1", "tenant:"},
		{"tenant:", 1, "tenant:acme:1", "tenant:acme:"},
		{"tenant:", 1, "tenant:", "tenant:"},
	} {
		q := inspect.UsageQuery{Prefix: c.prefix, Separators: inspect.DefaultSeparators, Depth: c.depth}
		if got := string(q.PartOf([]byte(c.id))); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
