package server

import "tally/internal/state/quota"

// ReloadQuotas applies a new value of Config.PrefixBytesMax to this node: new sizes, and exceptions to
// a pattern that were added or removed. Adding or removing any other entry needs a restart.
// ReloadQuotas returns those entries, and applies the rest. After an error, nothing has changed.
// Calls must not overlap.
func (n *Node) ReloadQuotas(setting map[string]uint64) (needRestart []string, _ error) {
	if err := quota.Validate(setting); err != nil {
		return nil, err
	}
	return n.cluster.ReloadQuotas(setting), nil
}
