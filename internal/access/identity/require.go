package identity

import (
	"slices"

	"tally/counter"
)

// checkRequire allows the operation Require if the caller may read what it tests, because its
// refusal shows the value.
func (p Principal) checkRequire(o *counter.Operation) *counter.Error {
	keys := slices.Clone(o.Keys)
	for _, c := range o.Counters {
		keys = append(keys, c.Key)
	}
	if o.All {
		keys = []string{allKeys}
	}
	// Without keys, only the modRevision is tested. A read of any counter shows it.
	_, err := p.CheckKeys(Read, o.Group, keys)
	if err == nil && o.Contributor != "" && o.Contributor != p.User {
		_, err = p.CheckKeys(Contributors, o.Group, keys)
	}
	return err
}
