package counter

// checkHolds refuses a mutation that holds a counter twice under one ID, unless the hold ends in
// between. The second amount would replace the first, although the lines of a cart are meant to add up.
func (m *Mutation) checkHolds() *Error {
	if len(m.Operations) < 2 {
		return nil
	}
	// The maps have positions in the batch, counted from 1. In ended, an empty ID or key stands for all.
	type name struct{ group, id, key string }
	held, ended := map[name]int{}, map[name]int{}
	for i := range m.Operations {
		switch o := &m.Operations[i]; {
		case o.Hold == "" && (o.Kind != Delete || len(held) == 0):
		case o.Kind == Delete && !o.All:
			for _, key := range o.Keys {
				ended[name{o.Group, "", key}] = i + 1
			}
		case !o.Kind.Info().HasDelta:
			ended[name{o.Group, o.Hold, ""}] = i + 1
		default:
			for _, c := range o.Counters {
				n := name{o.Group, o.Hold, c.Key}
				if held[n] > max(ended[name{o.Group, "", ""}], ended[name{o.Group, o.Hold, ""}], ended[name{o.Group, "", c.Key}]) {
					err := Errorf(InvalidRequest, "the batch holds the counter %s twice under the hold %s; add the amounts up, and send the sum in one operation", quote(c.Key), quote(o.Hold))
					err.Operation = new(i)
					return err.WithParam("hold")
				}
				held[n] = i + 1
			}
		}
	}
	return nil
}
