package groups

// Bytes returns the part of Store.Bytes that a stored group takes. Groups with the same keys share
// the memory of those equally. The store must not change during the call.
func (g Group) Bytes() int64 {
	return groupBytes(g) + int64((len(g.shape.keys)+shapeOverheadBytes)/g.shape.references)
}

// Charge returns what a quota counts for a group that exists, and for the list of its keys, which
// it shares with other groups. Together they are more than half of Bytes even if the list is not
// shared. If it is, the 2 bytes that each group is spared soon make up for the charge of the list.
func (g Group) Charge() (group, keys int64) {
	return groupBytes(g) - 2, int64(len(g.shape.keys))/2 + 21
}

// KeyList returns a text that is equal for groups that share their list of keys, or "" if g does not
// exist.
func (g Group) KeyList() string {
	if !g.Exists() {
		return ""
	}
	return g.shape.keys
}
