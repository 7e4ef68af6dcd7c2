package server

import (
	"fmt"
	"strings"

	"tally/internal/state/quota"
)

// ReloadQuotas applies a new value of Config.PrefixBytesMax to this node: new sizes, and exceptions to
// a pattern that were added or removed. Adding or removing any other entry needs a restart.
// ReloadQuotas returns those entries, and applies the rest. After an error, nothing has changed.
// Calls must not overlap.
func (n *Node) ReloadQuotas(setting map[string]uint64) (needRestart []string, _ error) {
	if err := quota.Validate(setting); err != nil {
		return nil, err
	}
	needRestart = n.cluster.ReloadQuotas(setting)
	n.recordQuotas()
	return needRestart, nil
}

// recordQuotas records the quotas that are in force, which lack the entries that wait for a restart.
func (n *Node) recordQuotas() {
	var rules *quota.Rules
	n.machine.ReadQuotas(func(s quota.State) { rules = s.Totals().Rules() })
	var text strings.Builder
	for _, entry := range rules.Entries() {
		fmt.Fprintf(&text, "%q=%d\n", entry, rules.Size(entry))
	}
	n.shared.use("prefix-bytes-max", text.String())
}
