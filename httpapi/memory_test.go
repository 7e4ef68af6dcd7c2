package httpapi_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/big"
	"slices"
	"strings"
	"sync"
	"testing"

	"tally/counter"
)

// memory is a Backend that keeps groups in a map. It has the rules of the state machine
// in the simplest form.
type memory struct {
	mu       sync.Mutex
	revision uint64
	groups   map[string]*memoryGroup
	proposed []counter.Mutation // in order
	readers  []counter.Caller   // in order
	// publisher, if not nil, gets every revision before the call returns.
	publisher interface {
		Publish(revision uint64, events []counter.Event)
	}

	// fail, if not nil, makes every call return its error.
	fail    func(context.Context) error
	quota   *counter.Quota // returned to every caller
	replay  bool           // marks every result as replayed
	checks  []counter.Check
	disk    counter.Check // only writes need it
	cluster counter.Cluster

	backup    string
	backupErr error
}

type memoryGroup struct {
	modRevision uint64
	counters    map[string]int64
	expires     map[string]int64 // only reported
	holds       []counter.Hold
}

func newMemory() *memory {
	return &memory{
		revision: 100,
		groups:   make(map[string]*memoryGroup),
		checks:   []counter.Check{{Name: "leader", OK: true, Detail: "n1"}, {Name: "caught_up", OK: true, Detail: "applied 100, committed 100"}},
		disk:     counter.Check{Name: "disk", OK: true, Detail: "9000 MiB free, reserve 128 MiB"},
		cluster: counter.Cluster{
			ClusterID: "0197c5b152f37a3e9b645be6a4d7f2c1", Node: "n1", Term: 3, Level: 6,
			Leader: &counter.Leader{ID: "n1", URL: "http://127.0.0.1:8101"},
			Members: []counter.Member{
				{ID: "n1", URL: "http://127.0.0.1:8101", PeerAddr: "127.0.0.1:9101", Role: counter.RoleLeader, Voter: true, Reachable: true,
					LastIndex: 100, CommitIndex: 100, AppliedIndex: 100, StateHash: &counter.StateHash{Index: 100, Hash: "7d2f0a519be4c836"}},
				{ID: "n2", PeerAddr: "127.0.0.1:9102", Voter: true},
			},
		},
	}
}

func (b *memory) MemberURLs() []string {
	var urls []string
	for _, member := range b.cluster.Members {
		urls = append(urls, member.URL)
	}
	return urls
}

func (b *memory) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	if b.fail != nil {
		return counter.Result{}, b.fail(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.proposed = append(b.proposed, *m)
	b.revision++
	var events []counter.Event
	if b.publisher != nil {
		defer func() { b.publisher.Publish(b.revision, events) }()
	}
	after := b.copyLocked()
	result := counter.Result{Revision: b.revision, Replayed: b.replay, Quota: b.quota}
	for i := range m.Operations {
		outcome, err := apply(after, b.revision, &m.Operations[i])
		if err != nil {
			err.Revision, err.Quota = b.revision, b.quota
			if m.Batch {
				err.Operation = &i
			}
			return counter.Result{}, err
		}
		result.Outcomes = append(result.Outcomes, outcome)
	}
	b.groups = after
	events = eventsOf(m, &result)
	for i := range result.Outcomes {
		if o := &result.Outcomes[i]; m.Operations[i].All {
			o.DeletedCount, o.Deleted = len(o.Deleted), nil
		}
	}
	return result, nil
}

func timeOf(revision uint64) int64 { return 1760000000000 + int64(revision) }

// eventsOf returns the events of a mutation that was applied.
func eventsOf(m *counter.Mutation, result *counter.Result) (events []counter.Event) {
	for i, o := range m.Operations {
		event := counter.Event{Revision: result.Revision, Kind: o.Kind, Group: o.Group, User: m.User, TimeMs: timeOf(result.Revision)}
		for _, key := range result.Outcomes[i].Deleted {
			event.Key = key
			events = append(events, event)
		}
		for j, c := range result.Outcomes[i].Counters {
			event.Key, event.Value, event.Delta, event.Hold = c.Key, c.Value, o.Counters[j].Value, o.Hold
			events = append(events, event)
		}
	}
	return events
}

// state is the Config.State of the hub.
func (b *memory) state(group string, keys []string) counter.Reading {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.readLocked(group, keys)
}

func (b *memory) copyLocked() map[string]*memoryGroup {
	groups := make(map[string]*memoryGroup, len(b.groups))
	for name, g := range b.groups {
		groups[name] = &memoryGroup{modRevision: g.modRevision, counters: maps.Clone(g.counters), expires: maps.Clone(g.expires), holds: slices.Clone(g.holds)}
	}
	return groups
}

func apply(groups map[string]*memoryGroup, revision uint64, o *counter.Operation) (counter.Outcome, *counter.Error) {
	g := groups[o.Group]
	if g == nil {
		g = &memoryGroup{counters: make(map[string]int64), expires: make(map[string]int64)}
	}
	if o.Condition.Checked && o.Condition.ModRevision != g.modRevision {
		return counter.Outcome{}, counter.Errorf(counter.RevisionMismatch, "the group's modRevision is %d, and %d was asked for; read the group again, and retry if the change still applies", g.modRevision, o.Condition.ModRevision)
	}
	outcome := counter.Outcome{Group: o.Group}
	if o.Kind == counter.Require {
		return outcome, g.require(o)
	}
	if o.Kind.Info().EndsHold {
		return g.endHold(o, outcome)
	}
	if o.Kind.Info().Contributes { // only the form of the outcome; their tests use a real node
		for _, key := range o.ContributionKeys() {
			outcome.Contributions = append(outcome.Contributions, counter.Contribution{Key: key})
		}
		return outcome, nil
	}
	if o.Kind == counter.Delete {
		outcome.Deleted = g.remove(o)
	}
	for _, c := range o.Counters {
		if bound, outside := outOfBounds(o, g.counters[c.Key], c.Value); outside && !o.Bounds.Clamp {
			err := counter.Errorf(counter.OutOfBounds, "the counter %q is %d; to %s it by %d would cross the bound %d, and nothing was changed", c.Key, g.counters[c.Key], o.Kind, c.Value, bound)
			err.Key, err.Value = c.Key, g.counters[c.Key]
			return outcome, err
		} else if outside {
			c.Value = max(bound-g.counters[c.Key], g.counters[c.Key]-bound)
		}
		if o.Bounds.Clamp {
			outcome.Applied = map[string]int64{c.Key: c.Value}
		}
		value, ok := combine(o.Kind, g.counters[c.Key], c.Value)
		if !ok {
			return outcome, counter.Errorf(counter.OutOfRange,
				"the counter %q is %d; to %s it by %d would overflow a signed 64-bit integer, and nothing was changed",
				c.Key, g.counters[c.Key], o.Kind, c.Value)
		}
		amount := value - g.counters[c.Key]
		g.counters[c.Key] = value
		if o.Hold != "" {
			g.holds = append(g.holds, counter.Hold{ID: o.Hold, Key: c.Key, Amount: amount, ExpiresMs: timeOf(revision) + o.Expiry.Ms})
		} else if e := o.Expiry; e.Rule == counter.ExpireAfter && (!e.IfNone || g.expires[c.Key] == 0) {
			g.expires[c.Key] = timeOf(revision) + e.Ms
		}
		if expiresMs := g.expires[c.Key]; expiresMs != 0 {
			outcome.Expires = map[string]int64{c.Key: expiresMs}
		}
		outcome.Counters = append(outcome.Counters, counter.Counter{Key: c.Key, Value: value})
	}
	if len(g.counters) > counter.GroupCountersMax {
		return outcome, counter.Errorf(counter.TooManyCounters, "the group would hold %d counters; delete some first", len(g.counters))
	}
	g.modRevision = revision
	groups[o.Group] = g
	if len(g.counters) == 0 {
		delete(groups, o.Group)
	}
	return outcome, nil
}

// require tests only exact values. The tests of other conditions use a real node.
func (g *memoryGroup) require(o *counter.Operation) *counter.Error {
	for _, c := range o.Counters {
		if found := g.counters[c.Key]; found != c.Value {
			err := counter.Errorf(counter.ConditionFailed, "the counter %q is %d, and %d is required; nothing was changed", c.Key, found, c.Value)
			err.Key, err.Value = c.Key, found
			return err
		}
	}
	return nil
}

// endHold ends a hold. It does not renew any.
func (g *memoryGroup) endHold(o *counter.Operation, outcome counter.Outcome) (counter.Outcome, *counter.Error) {
	for _, h := range g.holds {
		if h.ID != o.Hold {
			continue
		}
		outcome.EndedHolds++
		if o.Kind == counter.Release {
			g.counters[h.Key] -= h.Amount
		}
	}
	g.holds = slices.DeleteFunc(g.holds, func(h counter.Hold) bool { return h.ID == o.Hold })
	if outcome.EndedHolds == 0 && o.Kind == counter.Confirm {
		return outcome, counter.Errorf(counter.HoldNotFound, "the group has no hold %q; its time was up, or it was confirmed or released before; nothing was changed", o.Hold)
	}
	return outcome, nil
}

// outOfBounds returns the bound that a change by a small positive operand crosses.
func outOfBounds(o *counter.Operation, old, operand int64) (bound int64, outside bool) {
	if o.Kind == counter.Increase {
		return o.Bounds.Max, o.Bounds.HasMax && old+operand > o.Bounds.Max
	}
	return o.Bounds.Min, o.Bounds.HasMin && old-operand < o.Bounds.Min
}

func (g *memoryGroup) remove(o *counter.Operation) []string {
	keys := o.Keys
	if o.All {
		keys = slices.Sorted(maps.Keys(g.counters))
	}
	deleted := []string{}
	for _, key := range keys {
		if _, exists := g.counters[key]; exists {
			deleted = append(deleted, key)
			delete(g.counters, key)
			delete(g.expires, key)
		}
	}
	return deleted
}

// combine returns the new value. ok is false if it does not fit an int64.
func combine(kind counter.Kind, old, operand int64) (value int64, ok bool) {
	switch kind {
	case counter.Increase:
		value = old + operand
		return value, (value > old) == (operand > 0)
	case counter.Decrease:
		value = old - operand
		return value, (value < old) == (operand > 0)
	case counter.Set:
		return operand, true
	}
	panic(fmt.Sprintf("the memory backend does not know the operation %q", kind))
}

func (b *memory) Read(ctx context.Context, caller counter.Caller, group string, keys []string, stale bool) (counter.Reading, error) {
	if b.fail != nil && (!stale || caller.UnderLimit()) { // only the call limit refuses a stale read
		return counter.Reading{}, b.fail(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readers = append(b.readers, caller)
	reading := b.readLocked(group, keys)
	reading.Quota = b.quota
	return reading, nil
}

func (b *memory) readLocked(group string, keys []string) counter.Reading {
	reading := counter.Reading{Group: group, Revision: b.revision}
	g := b.groups[group]
	if g == nil {
		return reading
	}
	reading.ModRevision, reading.Expires = g.modRevision, g.expires
	for _, key := range slices.Sorted(maps.Keys(g.counters)) {
		if keys == nil || slices.Contains(keys, key) {
			reading.Counters = append(reading.Counters, counter.Counter{Key: key, Value: g.counters[key]})
		}
	}
	return reading
}

func (b *memory) Holds(ctx context.Context, caller counter.Caller, group, after string, limit int) (counter.HoldPage, error) {
	if b.fail != nil {
		return counter.HoldPage{}, b.fail(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readers = append(b.readers, caller)
	page := counter.HoldPage{Group: group, Revision: b.revision, Quota: b.quota}
	g := b.groups[group]
	if g == nil {
		return page, nil
	}
	for i, h := range g.holds {
		if cursor := fmt.Sprint(i + 1000); cursor > after {
			if page.More = len(page.Holds) == limit; page.More {
				break
			}
			page.Holds, page.Cursor = append(page.Holds, h), cursor
		}
	}
	return page, nil
}

// The memory backend has no contributions, and one empty ranking of the groups "room:*". That is
// enough to test who may ask. The other tests of these routes use a real node.

var memoryRanking = counter.Ranking{Name: "rooms", Prefix: "room:", Key: "a"}

func (b *memory) ReadContributions(ctx context.Context, caller counter.Caller, group string, keys []string, _ string, stale bool) (counter.Reading, error) {
	return b.Read(ctx, caller, group, keys, stale)
}

func (b *memory) Contributors(ctx context.Context, caller counter.Caller, name counter.Name, _ counter.RankQuery, stale bool) (counter.RankPage, error) {
	reading, err := b.Read(ctx, caller, name.Group, nil, stale)
	return counter.RankPage{Revision: reading.Revision}, err
}

func (*memory) FindContributions(context.Context, string, string, int) (counter.NamePage, error) {
	return counter.NamePage{}, nil
}

func (*memory) DeclareRanking(context.Context, counter.Ranking) error { return nil }

func (*memory) Rankings(context.Context) ([]counter.RankingStatus, error) {
	return []counter.RankingStatus{{Ranking: memoryRanking, Ready: true}}, nil
}

func (*memory) Ranking(context.Context, counter.Caller, string, counter.RankQuery, bool) (counter.RankPage, error) {
	return counter.RankPage{Ranking: memoryRanking, Sum: new(big.Int)}, nil
}

func (b *memory) List(ctx context.Context, prefix, after string, limit int, counters bool) (counter.GroupPage, error) {
	if b.fail != nil {
		if err := b.fail(ctx); err != nil {
			return counter.GroupPage{}, err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var list []counter.GroupSummary
	for _, name := range slices.Sorted(maps.Keys(b.groups)) {
		if strings.HasPrefix(name, prefix) && name > after {
			reading := b.readLocked(name, nil)
			one := counter.GroupSummary{Group: name, Size: len(reading.Counters), ModRevision: reading.ModRevision}
			if counters {
				one.Counters = reading.Counters
			}
			list = append(list, one)
		}
	}
	return counter.GroupPage{Revision: b.revision, Groups: list[:min(limit, len(list))], More: len(list) > limit}, nil
}

func (b *memory) Cluster(ctx context.Context) (counter.Cluster, error) {
	if b.fail != nil {
		return counter.Cluster{}, b.fail(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cluster, nil
}

func (b *memory) AddMember(ctx context.Context, m counter.NewMember) (counter.Cluster, error) {
	return b.changeCluster(ctx, func(cluster *counter.Cluster) error {
		cluster.Members = append(slices.Clone(cluster.Members), counter.Member{ID: m.ID, PeerAddr: m.PeerAddr, Voter: m.Voter, Reachable: true, Role: counter.RoleFollower})
		slices.SortFunc(cluster.Members, func(a, b counter.Member) int { return cmp.Compare(a.ID, b.ID) })
		return nil
	})
}

func (b *memory) RemoveMember(ctx context.Context, id string) (counter.Cluster, error) {
	return b.changeCluster(ctx, func(cluster *counter.Cluster) error {
		cluster.Members = slices.DeleteFunc(slices.Clone(cluster.Members), func(m counter.Member) bool { return m.ID == id })
		return nil
	})
}

func (b *memory) TransferLeadership(ctx context.Context, id string) (counter.Cluster, error) {
	return b.changeCluster(ctx, func(cluster *counter.Cluster) error {
		to := slices.IndexFunc(cluster.Members, func(m counter.Member) bool { return m.ID == id || id == "" && m.ID != cluster.Leader.ID })
		if to < 0 {
			return counter.Errorf(counter.InvalidRequest, "%q is no voter of this cluster", id).WithParam("id")
		}
		cluster.Term++
		cluster.Leader = &counter.Leader{ID: cluster.Members[to].ID, URL: cluster.Members[to].URL}
		return nil
	})
}

// Backup writes b.backup, and then fails if b.backupErr is set.
func (b *memory) Backup(ctx context.Context, stale bool) (func(io.Writer) error, error) {
	if b.fail != nil && !stale {
		return nil, b.fail(ctx)
	}
	return func(to io.Writer) error {
		_, err := io.WriteString(to, b.backup)
		return errors.Join(err, b.backupErr)
	}, nil
}

func (b *memory) ChangeLevel(ctx context.Context, hold bool) (counter.Cluster, error) {
	return b.changeCluster(ctx, func(cluster *counter.Cluster) error {
		cluster.LevelHeld = hold
		return nil
	})
}

func (b *memory) changeCluster(ctx context.Context, change func(*counter.Cluster) error) (counter.Cluster, error) {
	if b.fail != nil {
		return counter.Cluster{}, b.fail(ctx)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	cluster := b.cluster
	if err := change(&cluster); err != nil {
		return counter.Cluster{}, err
	}
	b.cluster = cluster
	return cluster, nil
}

func (b *memory) Ready(writes bool) []counter.Check {
	if writes {
		return append(b.checks[:len(b.checks):len(b.checks)], b.disk)
	}
	return b.checks
}

// dump returns all counters and the cluster as text, to compare states.
func (b *memory) dump() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(b.groups)) {
		fmt.Fprintf(&text, "%q %d %v\n", name, b.groups[name].modRevision, b.groups[name].counters)
	}
	fmt.Fprintf(&text, "%+v", b.cluster)
	return text.String()
}

// advance moves the log to a revision, as changes of other groups would.
func (b *memory) advance(revision uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.revision = revision
	b.publisher.Publish(revision, nil)
}

// mustIncrease increases a counter by 1 without an HTTP request.
func (b *memory) mustIncrease(t testing.TB, group, key string) {
	t.Helper()
	operation := counter.Operation{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: key, Value: 1}}}
	if _, err := b.Propose(context.Background(), &counter.Mutation{Operations: []counter.Operation{operation}}); err != nil {
		t.Error(err)
	}
}

// give replaces the counters of a group without an HTTP request.
func (b *memory) give(group string, counters map[string]int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.revision++
	b.groups[group] = &memoryGroup{modRevision: b.revision, counters: counters, expires: map[string]int64{}}
	if b.publisher != nil {
		b.publisher.Publish(b.revision, nil)
	}
}

const (
	largest  = math.MaxInt64
	smallest = math.MinInt64
)
