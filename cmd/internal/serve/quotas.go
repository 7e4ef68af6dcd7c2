package serve

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// quotaList is the flag value of --prefix-bytes-max. A repeated flag adds quotas.
type quotaList map[string]uint64

func (l *quotaList) Set(text string) error {
	if text == "" {
		*l = nil
		return nil
	}
	return l.add(strings.Split(text, ","))
}

// add parses entries of the form PREFIX=SIZE. A prefix may itself contain "=".
func (l *quotaList) add(entries []string) error {
	if *l == nil {
		*l = quotaList{}
	}
	size := pflag.NewFlagSet("", pflag.ContinueOnError)
	bytes := size.Uint64("bytes", 0, "")
	ReadNumbers(size)
	for _, entry := range entries {
		at := strings.LastIndex(entry, "=")
		if at < 0 {
			return fmt.Errorf("%q is not PREFIX=SIZE; write it as in tenant:*:=100MiB", entry)
		}
		if size.Set("bytes", entry[at+1:]) != nil {
			return fmt.Errorf("the size in %q is invalid; write it as in 512KiB, 10MB or 1GiB, or use 0 for no limit", entry)
		}
		if _, repeated := (*l)[entry[:at]]; repeated {
			return fmt.Errorf("%q has two quotas; remove one", entry[:at])
		}
		(*l)[entry[:at]] = *bytes
	}
	return nil
}

func (l *quotaList) String() string {
	var entries []string
	for _, pattern := range slices.Sorted(maps.Keys(*l)) {
		entries = append(entries, fmt.Sprintf("%s=%d", pattern, (*l)[pattern]))
	}
	return strings.Join(entries, ",")
}

func (l *quotaList) Type() string { return "quotas" }
