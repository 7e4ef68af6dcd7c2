package fsm

import (
	"runtime"
	"slices"
	"strings"
	"time"

	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
	"tally/internal/monitoring/inspect"
)

// One call of Usage measures up to usageStepsMax times usageStepGroups groups. It releases the lock
// after each step, so that changes do not wait long.
const (
	usageStepGroups = 250
	usageStepsMax   = 200
)

// idSampleMax is how many deduplication IDs Usage reads to estimate when all of them expire.
const idSampleMax = 4096

// Usage measures the next groups of a query. The page's Next
// is the query's After for the next call. What has expired counts until it is removed.
func (m *Machine) Usage(q inspect.UsageQuery) inspect.UsagePage {
	page := inspect.UsagePage{Parts: []inspect.Part{}}
	for range usageStepsMax {
		page.Extend(m.usageStep(&q), q.Limit)
		if q.After = page.Next; page.Next == "" {
			break
		}
		runtime.Gosched() // Raft may need this core
	}
	page.Trim(q.Limit)
	page.State = m.stateUsage()
	return page
}

func (m *Machine) usageStep(q *inspect.UsageQuery) (page inspect.UsagePage) {
	page.Next = m.MeasureGroups(q.Prefix, q.After, func(id string, size inspect.Size) {
		part := id[:len(q.PartOf([]byte(id)))]
		if len(page.Parts) == 0 || page.Parts[len(page.Parts)-1].Prefix != part {
			page.Parts = append(page.Parts, inspect.Part{Prefix: part})
		}
		page.Parts[len(page.Parts)-1].Add(size)
		page.Total.Add(size)
	})
	return page
}

// MeasureGroups visits the next few groups whose IDs begin with prefix and follow after, in sorted
// order. It returns the value of after for the next call, or "" at the end. It is for the packages of
// this module. visit runs under the machine's lock, so it must not call the machine.
func (m *Machine) MeasureGroups(prefix, after string, visit func(id string, size inspect.Size)) (next string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	holds, contributions := ledgerMeter{ledger: &s.holds}, ledgerMeter{ledger: &s.contributions}
	var b keyBuffer
	visited := 0
	for key := range s.groups.IDs.From([]byte(max(prefix, after))) {
		id := string(key)
		switch {
		case id == after:
			continue
		case !strings.HasPrefix(id, prefix):
			return ""
		case visited == usageStepGroups:
			return next
		}
		g, name := s.groups.Get(groups.NameOf(id)), wire.AppendText(b[:0], id)
		size := inspect.Size{Groups: 1, Counters: int64(g.Size()), Bytes: g.Bytes()}
		holds.take(name, &size.Holds, &size.Bytes)
		contributions.take(name, &size.Contributions, &size.Bytes)
		visit(id, size)
		visited, next = visited+1, id
	}
	return ""
}

// ledgerMeter measures the shares of consecutive groups. The keys of a ledger begin with the length
// of the group's ID, so they have the order of the groups only among IDs of one length.
type ledgerMeter struct {
	*ledger
	byLength map[int]shareMeters
}

type shareMeters struct{ shares, deadlines, ranks *sorted.Meter }

// take adds the shares of the next group to count and bytes. name is its ID as text. No group may be
// skipped.
func (l *ledgerMeter) take(name []byte, count, bytes *int64) {
	if l.shares.Len() == 0 {
		return
	}
	meters, found := l.byLength[len(name)]
	if !found {
		meters = shareMeters{l.shares.MeterFrom(name), l.deadlines.MeterFrom(name), l.ranks.MeterFrom(name)}
		if l.byLength == nil {
			l.byLength = map[int]shareMeters{}
		}
		l.byLength[len(name)] = meters
	}
	shares, shareBytes := meters.shares.Take(name)
	deadlines, deadlineBytes := meters.deadlines.Take(name)
	_, rankBytes := meters.ranks.Take(name)
	*count += shares
	*bytes += shareBytes + deadlineBytes + rankBytes
	if deadlines > 0 { // due is sorted by time, so it is divided in proportion
		*bytes += l.due.Bytes() * deadlines / int64(l.deadlines.Len())
	}
}

func (m *Machine) stateUsage() inspect.State {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	return inspect.State{Bytes: s.bytes(), RankingsBytes: s.rankings.bytes(), IDs: s.ids.usage()}
}

// usage describes the IDs. Those of one group are sorted by digest, so evenly spaced ones are a fair sample.
func (t *ids) usage() inspect.IDs {
	var sample []int64
	for i, count := 0, min(t.entries.Len(), idSampleMax); i < count; i++ {
		for _, deadline := range t.entries.FromRank(i * t.entries.Len() / count) {
			sample = append(sample, sorted.TimeAtStart(deadline))
			break
		}
	}
	if sample == nil {
		return inspect.IDs{}
	}
	slices.Sort(sample)
	at := func(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
	return inspect.IDs{
		Count: int64(t.entries.Len()), Bytes: t.entries.Bytes(),
		FirstExpires: at(t.firstDeadline()), HalfExpire: at(sample[(len(sample)-1)/2]), AllExpire: at(sample[len(sample)-1]),
	}
}
