package service

import (
	"tally/counter"
	"tally/internal/access/identity"
)

// checkMergeGroup keeps a tenant from escaping its memory quota through counter.MergeGroup, which all
// tenants share. A caller that is restricted to some groups may store only deduplication IDs there, and
// each must be followed by its copy in another group. The quota of that group counts the copy, and nobody
// can delete an ID, so a tenant never has more in the shared group than in its own groups.
func checkMergeGroup(c *Caller, m *counter.Mutation) *counter.Error {
	for i := range m.Operations {
		o := &m.Operations[i]
		if o.Group != counter.MergeGroup || o.Kind == counter.Require || i+1 < len(m.Operations) && isCopyOfID(&m.Operations[i+1], o) {
			continue
		}
		if c.Principal.CheckPrefix(identity.Read, "") != nil {
			return at(i, m.Batch, counter.Errorf(counter.Forbidden,
				"the group %s accepts only the IDs of merges, each with a copy in one of the token's other groups; "+
					"write to another group, or if this is a merge, upgrade the program tally", counter.MergeGroup).WithParam("group"))
		}
	}
	return nil
}

// isCopyOfID reports whether both operations record the same ID for the same time. Their groups differ,
// because Mutation.Check refuses an ID that is named twice for one group.
func isCopyOfID(a, b *counter.Operation) bool {
	return a.Kind == counter.Once && b.Kind == counter.Once && a.ID == b.ID && a.Expiry == b.Expiry
}
