package lifecycle_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"tally/cluster/internal/lifecycle"
)

func TestResolve(t *testing.T) {
	replace, asCopy := lifecycle.Purpose{Replace: true}, lifecycle.Purpose{Copy: true, NamesOthers: true}
	naming := func(ids ...string) lifecycle.Purpose { return lifecycle.Purpose{Replace: true, IDs: ids} }
	for name, c := range map[string]struct {
		purpose lifecycle.Purpose
		isOwn   bool
		here    string // the newest first; "n>p" means that n replaces p. The data comes from p.
		want    string
	}{
		"no flag":                              {lifecycle.Purpose{}, false, "p", "choices [[p]] or a copy"},
		"both flags":                           {lifecycle.Purpose{Replace: true, Copy: true}, true, "p>o s", "choices [[p] [p o]] or a copy"},
		"the three steps":                      {replace, false, "p", "[p]"},
		"a second restore":                     {replace, false, "n>p p", "[n p]"},
		"a mistaken ID or a second attempt":    {replace, false, "n>p", "choices [[n] [n p]] or a copy"},
		"folders of earlier restores":          {replace, false, "p>o o>m m", "[p o m]"},
		"a new disk":                           {replace, false, "", "choices [[p]] or a copy"},
		"a new disk and an ID":                 {naming("0123456789abcdef", "01234567"), false, "", "[01234567]"},
		"staging without an ID":                {replace, false, "s>r", "choices [[s] [s r] [p]] or a copy"},
		"staging on a machine of production":   {replace, false, "s p", "choices [[s] [p]] or a copy"},
		"staging with its ID":                  {naming("s"), false, "s>p p", "[s]"},
		"a copy":                               {asCopy, false, "s", "[]"},
		"a copy in step 2":                     {asCopy, false, "p", "choices [[p]]"},
		"a copy on a removed machine":          {lifecycle.Purpose{Copy: true}, false, "p", "[]"},
		"a recovery":                           {replace, true, "p s", "[p]"},
		"a second recovery":                    {replace, true, "p>o s", "choices [[p] [p o]] or a copy"},
		"a recovery after a restore":           {replace, true, "p>o o", "[p o]"},
		"a restore after a recovery":           {replace, false, "p>o", "choices [[p] [p o]] or a copy"},
		"going back to the old data":           {replace, true, "p n>p", "[p n]"},
		"a recovery after a mistake":           {naming("x", "p"), true, "p>o", "[x p]"},
		"a recovery without its own cluster":   {naming("s"), true, "p s", "choices [[p s]] or a copy"},
		"a clone with the original's settings": {asCopy, true, "p", "choices [[p]]"},
	} {
		origin := lifecycle.Origin{Source: "p", IsOwn: c.isOwn}
		for resident := range strings.FieldsSeq(c.here) {
			ids := strings.Split(resident, ">")
			origin.Here = append(origin.Here, lifecycle.Resident{ID: ids[0], Replaces: ids[1:]})
		}
		set, err := c.purpose.Resolve(origin)
		got := fmt.Sprint(set)
		if doubt, ok := errors.AsType[*lifecycle.PurposeError](err); ok {
			got = fmt.Sprint("choices ", doubt.Choices, map[bool]string{true: " or a copy"}[doubt.MayCopy])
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
	origin := lifecycle.Origin{Source: "p", Here: []lifecycle.Resident{{ID: "p", Replaces: ids[:lifecycle.ReplacesMax]}}}
	if _, err := (lifecycle.Purpose{Replace: true, IDs: ids}).Resolve(origin); err == nil || !strings.Contains(err.Error(), "the limit is 64") {
		t.Errorf("naming %d clusters: %v", len(ids), err)
	}
	_, err := lifecycle.Purpose{}.Resolve(origin)
	if doubt, ok := errors.AsType[*lifecycle.PurposeError](err); !ok || len(doubt.Choices[1]) != lifecycle.ReplacesMax || doubt.Choices[1][0] != "p" {
		t.Errorf("the longest offer should begin with p, and respect the limit: %#v", err)
	}
}
