package identity

// ExclusiveKeys returns the keys of a group among which the caller's rule lets them choose one, if key
// is one of them, and otherwise nil. A caller without a token gets those of a guest, which a page
// becomes with its first vote. The result is a hint for pages, and must not be changed.
func (p Principal) ExclusiveKeys(group, key string) []string {
	if p.rules == nil {
		return nil
	}
	if p.visitor == anonymous {
		p.visitor = guests
	}
	for i := range p.rules.list {
		if r := &p.rules.list[i]; r.exclusive && r.hasKey(key) && r.covers(&p, Contribute, scope{group: group}) {
			return r.keys
		}
	}
	return nil
}
