package schedule

import (
	"strings"
	"testing"
)

func FuzzParseSteps(f *testing.F) {
	for _, text := range []string{"partition-leader:5s,kill-follower", "", "a:", "a:-1s", ":1s,"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		steps, err := ParseSteps(text)
		if err == nil && len(steps) != 1+strings.Count(text, ",") {
			t.Errorf("%q has the steps %v", text, steps)
		}
		for _, step := range steps {
			if step.Kind == "" || step.Duration < 0 {
				t.Errorf("%q has the step %v", text, step)
			}
		}
	})
}
