package checker

import "tally/jepsen-lite/history"

// require tests a condition. If it fails, the outcome has the first wrong value. A wrong modRevision
// has no key.
func (g group) require(p *history.Part) (_ history.Outcome, code string) {
	refuse := func(key string, value int64) (history.Outcome, string) {
		return history.Outcome{Counters: []history.Counter{{Key: key, Value: value}}}, conditionFailed
	}
	if p.IfRevision != nil && *p.IfRevision != g.modRevision {
		return refuse("", int64(g.modRevision))
	}
	for _, c := range p.Counters {
		if value := g.tested(p, c.Key); value != c.Value {
			return refuse(c.Key, value)
		}
	}
	keys := p.Keys
	if p.All {
		for _, c := range g.counters {
			keys = append(keys, c.Key)
		}
	}
	for _, key := range keys {
		if value := g.tested(p, key); p.Min != nil && value < *p.Min || p.Max != nil && value > *p.Max {
			return refuse(key, value)
		}
	}
	return history.Outcome{Group: p.Group}, ""
}

// tested returns the counter or the contribution that a condition tests.
func (g group) tested(p *history.Part, key string) int64 {
	if p.Contributor == "" {
		return valueOf(g.counters, key)
	}
	return g.share(share{key: key, id: p.Contributor, contribution: true}).amount
}
