package serve

import (
	"github.com/spf13/pflag"

	"tally/internal/encoding/timetext"
)

// durationValue makes a duration flag take days, as in 7d.
type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	d, err := timetext.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
