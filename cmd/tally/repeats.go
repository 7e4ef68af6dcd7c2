package main

import (
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tally/client"
	"tally/counter"
)

// onceTTLDefault exceeds the three days for which payment providers usually deliver again.
const onceTTLDefault = 7 * 24 * time.Hour

// repeats has the flags that keep a repeated change from counting twice.
type repeats struct {
	flags   *pflag.FlagSet
	key     string
	id      string
	onceTTL time.Duration
	group   string
}

func repeatFlags(c *cobra.Command) *repeats {
	r := &repeats{flags: c.Flags()}
	c.Flags().StringVar(&r.key, "idempotency-key", "", "idempotency `key` of an earlier attempt of this command, so that a retry is applied only once (default: a new key)")
	c.Flags().StringVar(&r.id, "once", "", "deduplication `ID`: if the group has already seen it, change nothing and exit with code 7")
	c.Flags().DurationVar(&r.onceTTL, "once-ttl", onceTTLDefault, "how long the group remembers the --once ID")
	c.Flags().StringVar(&r.group, "once-group", "", "`group` that remembers the --once ID; required for a batch over several groups (default: the group of the write)")
	c.PreRunE = func(*cobra.Command, []string) error {
		for _, name := range []string{"once-ttl", "once-group"} {
			if r.flags.Changed(name) && !r.hasOnce() {
				return usagef("--%s needs --once with the ID to remember", name)
			}
		}
		return nil
	}
	return r
}

// given reports whether one of the flags was used.
func (r *repeats) given() bool { return r.flags.Changed("idempotency-key") || r.hasOnce() }

func (r *repeats) hasOnce() bool { return r.flags.Changed("once") }

// checkBatch refuses an ID whose group would depend on the order of the operations. The client does so
// too, but its error names no flag.
func (r *repeats) checkBatch(operations []counter.Operation) error {
	differs := func(o counter.Operation) bool { return o.Group != operations[0].Group }
	if r.hasOnce() && !r.flags.Changed("once-group") && slices.ContainsFunc(operations, differs) {
		return usagef("the batch has several groups, so name the group that remembers the --once ID with --once-group")
	}
	return nil
}

// options returns the call options. It passes an empty key or ID on, so that the client rejects it.
// It may come from an unset shell variable, and leaving it out could apply the change twice.
func (r *repeats) options() (options []client.CallOption) {
	if r.flags.Changed("idempotency-key") {
		options = append(options, client.IdempotencyKey(r.key))
	}
	if r.flags.Changed("once-group") {
		options = append(options, client.OnceIn(r.group, r.id, r.onceTTL))
	} else if r.hasOnce() {
		options = append(options, client.Once(r.id, r.onceTTL))
	}
	return options
}
