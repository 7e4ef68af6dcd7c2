package backend

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/internal/query"
	"tally/watch"
)

// Released is what a program provides instead of a Node. Only Backend and Logger are required.
type Released struct {
	Backend    core // a service.Backend, an httpapi.Backend or a redisapi.Backend
	Transactor transactions
	Wrapped    Node // has the reads that Backend lacks
	Hub        *watch.Hub
	Logger     hclog.Logger
}

// adapter is a Node made of parts. Missing reads are nil: the backend's protocol never calls them.
type adapter struct {
	core
	reads
	groupReads
	contributions
	queries
	transactions
	bulks bulks
	// wrapsNode means that the backend passes changes on to a node. Each waits for its commit there,
	// so the changes of a bulk request would miss their timeout if they were made one after the other.
	wrapsNode bool
	released  Released
}

// Adapt returns a Node that uses all parts which the program's backend has.
func Adapt(r Released) Node {
	a := &adapter{core: r.Backend, reads: part[reads](r), groupReads: part[groupReads](r), contributions: part[contributions](r), released: r}
	a.queries = cmp.Or(part[queries](r), queries(singleReads{a}))
	a.transactions = cmp.Or(r.Transactor, transactions(noTransactions{}))
	own, hasBulks := r.Backend.(bulks)
	if hasBulks && !inheritsBulks(own) {
		a.bulks = own
	} else {
		a.wrapsNode = hasBulks || r.Wrapped != nil
	}
	return a
}

func part[T any](r Released) T {
	found, ok := r.Backend.(T)
	if !ok {
		found, _ = r.Wrapped.(T)
	}
	return found
}

// inheritsBulks reports whether b embeds a node, whose ProposeAll would bypass b's own Propose.
func inheritsBulks(b bulks) bool {
	t := reflect.Indirect(reflect.ValueOf(b)).Type()
	return t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Anonymous && f.Type.Implements(reflect.TypeFor[bulks]())
	})
}

// HasContributions reports whether the methods for contributions and rankings may be called.
func HasContributions(n Node) bool {
	a, adapted := n.(*adapter)
	return !adapted || a.contributions != nil
}

func (a *adapter) ProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	if a.bulks != nil && len(mutations) > 1 {
		return a.bulks.ProposeAll(ctx, mutations)
	}
	results, errs := make([]counter.Result, len(mutations)), make([]*counter.Error, len(mutations))
	var running sync.WaitGroup
	for i, m := range mutations {
		propose := func() {
			result, err := a.Propose(ctx, new(*m)) // a copy, because the backend may keep and change it
			results[i], errs[i] = result, Classify(a.released.Logger, m.RequestID, err)
		}
		if a.wrapsNode && len(mutations) > 1 {
			running.Go(propose)
		} else {
			propose()
		}
	}
	running.Wait()
	return results, errs
}

// TryProposeAll can wait for a backlog, because each change must pass the backend's own Propose.
func (a *adapter) TryProposeAll(ctx context.Context, mutations []*counter.Mutation) (_ []counter.Result, _ []*counter.Error, backlog bool) {
	results, errs := a.ProposeAll(ctx, mutations)
	return results, errs, false
}

// noTransactions lacks Transact, which is called only if CanTransact has reported true.
type noTransactions struct{ transactions }

func (noTransactions) CanTransact(context.Context) (bool, error) { return false, nil }

func (noTransactions) CountKeys(context.Context, bool) (none [counter.RedisDatabases]counter.KeyCount, _ error) {
	return none, counter.Errorf(counter.InvalidRequest, "this server cannot count its keys")
}

// singleReads lets a backend without queries answer those that are one read, so that its rankings
// can be watched.
type singleReads struct{ *adapter }

func (b singleReads) RankingStamps() query.Stamps { return query.Stamps{"": b.published()} }

func (b singleReads) published() uint64 {
	if b.released.Hub == nil {
		return 0
	}
	return b.released.Hub.Published()
}

// findHold searches the list of a group's holds. Only the first page counts towards the rate limit.
func (b singleReads) findHold(ctx context.Context, caller counter.Caller, p *query.Part) (query.Reply, error) {
	const pageSize = 1000
	found := counter.HoldPage{Group: p.Group}
	for cursor, more := "", true; more; {
		page, err := b.Holds(ctx, caller, p.Group, cursor, pageSize)
		if err != nil {
			return query.Reply{}, err
		}
		for _, h := range page.Holds {
			if h.ID == p.Hold {
				found.Holds = append(found.Holds, h)
			}
		}
		found.Revision, found.Quota = page.Revision, cmp.Or(found.Quota, page.Quota)
		cursor, more, caller = page.Cursor, page.More, counter.Caller{}
	}
	result := query.Result{Hold: &found}
	if found.Holds == nil {
		result = query.Result{Err: counter.Errorf(counter.HoldNotFound, "the group has no hold %q", p.Hold)}
	}
	return query.Reply{Revision: found.Revision, Quota: found.Quota, Results: []query.Result{result}}, nil
}

func (b singleReads) Query(ctx context.Context, caller counter.Caller, parts []query.Part, stale bool) (query.Reply, error) {
	var r query.Result
	var err error
	if len(parts) == 0 {
		reading, err := b.Read(ctx, caller, "", nil, stale)
		return query.Reply{Revision: reading.Revision, Quota: reading.Quota}, err
	}
	switch p := &parts[0]; {
	case p.Kind == query.Hold && len(parts) == 1:
		return b.findHold(ctx, caller, p)
	case b.contributions == nil || len(parts) > 1 || p.Names != nil:
		return query.Reply{}, counter.Errorf(counter.RouteNotFound, "this server has no queries")
	case p.Kind == query.Contributors:
		r.Page, err = b.Contributors(ctx, caller, counter.Name{Group: p.Group, Key: p.Key}, p.Page, stale)
	case p.Kind == query.Ranking:
		r.Page, err = b.Ranking(ctx, caller, p.Ranking, p.Page, stale)
	case p.User != "":
		r.Reading, err = b.ReadContributions(ctx, caller, p.Group, p.Keys, p.User, stale)
	default:
		r.Reading, err = b.Read(ctx, caller, p.Group, p.Keys, stale)
	}
	reply := query.Reply{Revision: max(r.Page.Revision, r.Reading.Revision), Quota: cmp.Or(r.Page.Quota, r.Reading.Quota)}
	if r.Err = Classify(b.released.Logger, "", err); r.Err != nil {
		if !slices.Contains([]counter.Code{counter.RankingNotFound, counter.RankingNotReady}, r.Err.Code) {
			return reply, err
		}
		reply.Revision, reply.Quota = max(reply.Revision, b.published()), r.Err.Quota
	}
	reply.Results = []query.Result{r}
	return reply, nil
}
