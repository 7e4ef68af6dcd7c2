package lifecycle_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"tally/cluster/internal/lifecycle"
)

func TestResolve(t *testing.T) {
	type here = map[string][]string
	replace, asCopy := lifecycle.Purpose{Replace: true}, lifecycle.Purpose{Copy: true, NamesOthers: true}
	naming := func(ids ...string) lifecycle.Purpose { return lifecycle.Purpose{Replace: true, IDs: ids} }
	for name, c := range map[string]struct {
		purpose lifecycle.Purpose
		isOwn   bool
		here    here // the data comes from p
		want    string
	}{
		"no flag":                              {lifecycle.Purpose{}, false, here{"p": nil}, "choices [[p]]"},
		"both flags":                           {lifecycle.Purpose{Replace: true, Copy: true}, true, here{"p": nil, "s": nil}, "choices [[p]]"},
		"the three steps":                      {replace, false, here{"p": nil}, "[p]"},
		"a second restore":                     {replace, false, here{"n": {"p"}}, "[n p]"},
		"folders of earlier restores":          {replace, false, here{"p": {"o"}, "o": nil}, "[p o]"},
		"a new disk":                           {replace, false, nil, "choices [[p]]"},
		"a new disk and an ID":                 {naming("0123456789abcdef"), false, nil, "[01234567]"},
		"staging without an ID":                {replace, false, here{"s": nil}, "choices [[p] [s]]"},
		"staging on a machine of production":   {replace, false, here{"p": nil, "s": nil}, "choices [[p] [s]]"},
		"staging with its ID":                  {naming("s"), false, here{"p": nil, "s": {"r"}}, "[s r]"},
		"a copy":                               {asCopy, false, here{"s": nil}, "[]"},
		"a copy in step 2":                     {asCopy, false, here{"p": nil}, "choices [[p]]"},
		"a copy on a removed machine":          {lifecycle.Purpose{Copy: true}, false, here{"p": nil}, "[]"},
		"a recovery":                           {replace, true, here{"p": {"o"}, "s": nil}, "[p o]"},
		"going back to the old data":           {replace, true, here{"p": nil, "n": {"p"}}, "[n p]"},
		"a recovery after a mistake":           {naming("x"), true, here{"p": nil}, "[p x]"},
		"a clone with the original's settings": {asCopy, true, here{"p": nil}, "choices [[p]]"},
	} {
		set, err := c.purpose.Resolve(lifecycle.Origin{Source: "p", IsOwn: c.isOwn, Here: c.here})
		got := fmt.Sprint(set)
		if doubt, ok := errors.AsType[*lifecycle.PurposeError](err); ok {
			got = fmt.Sprint("choices ", doubt.Choices)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestReplacedClustersAreLimited(t *testing.T) {
	var ids []string
	for i := range lifecycle.ReplacesMax + 1 {
		ids = append(ids, fmt.Sprint(i))
	}
	if _, err := (lifecycle.Purpose{Replace: true, IDs: ids}).Resolve(lifecycle.Origin{Source: "p"}); err == nil || !strings.Contains(err.Error(), "the limit is 64") {
		t.Errorf("naming %d clusters: %v", len(ids), err)
	}
	set, err := lifecycle.Purpose{Replace: true}.Resolve(lifecycle.Origin{Source: "p", Here: map[string][]string{"p": ids[:lifecycle.ReplacesMax]}})
	if err != nil || len(set) != lifecycle.ReplacesMax || set[0] != "p" || set[len(set)-1] != "62" {
		t.Errorf("the oldest cluster should be dropped from %v: %v", set, err)
	}
}
