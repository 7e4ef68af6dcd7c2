package groups

// Bytes returns the part of Store.Bytes that a stored group takes. Groups with the same keys share
// the memory of those equally. The store must not change during the call.
func (g Group) Bytes() int64 {
	return groupBytes(g) + int64((len(g.shape.keys)+shapeOverheadBytes)/g.shape.references)
}
