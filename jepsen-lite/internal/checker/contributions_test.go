package checker_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

func contributionsOf(list []counter.Contribution) map[string]history.Contribution {
	all := map[string]history.Contribution{}
	for _, c := range list {
		all[c.Key] = history.Contribution{Value: c.Value, ExpiresMs: c.ExpiresMs, Counter: c.Counter, Contributors: c.Contributors}
	}
	return all
}

func (w *world) declare(name, prefix, key string) {
	w.apply(fsm.Command{Type: fsm.TypeRanking, Ranking: counter.Ranking{Name: name, Prefix: prefix, Key: key}})
}

// contributed makes two polls, in which three users vote in an order that is not that of their IDs.
func (w *world) contributed() {
	w.declare("contributed-top", "contributed-", "yes")
	for _, group := range []string{"contributed-1", "contributed-0"} {
		for _, user := range []string{"cy", "ann", "bo"} {
			vote := part(history.Contribute, group, by("yes", 1))
			vote.Contributor, vote.Exclusive = user, []string{"yes", "no"}
			w.change(op("contributed", vote))
		}
		w.read(op("contributed", history.Part{Kind: history.Read, Group: group, Contributor: "ann"}))
	}
}

// finalPages reads a ranking of each sort from every node.
func (w *world) finalPages() {
	for _, id := range nodeIDs() {
		for name, keys := range map[string][]string{"contributed-top": nil, "contributed-0": {"yes"}} {
			read := op("final", history.Part{Kind: history.Read, Group: name, Keys: keys, Rank: &history.RankQuery{Limit: 10}})
			read.Node, read.Final = id, true
			w.readPage(read)
		}
	}
}

func (w *world) readPage(op history.Op) {
	id := w.invoke(op)
	p, machine := op.Parts[0], w.machines[max(0, slices.Index(nodeIDs(), op.Node))]
	q := counter.RankQuery{Limit: p.Rank.Limit, Ascending: p.Rank.Ascending, Around: p.Rank.Around}
	var got counter.RankPage
	var page history.Page
	if len(p.Keys) > 0 {
		got = machine.Contributors(counter.Name{Group: p.Group, Key: p.Keys[0]}, q)
	} else {
		var refusal *counter.Error
		if got, refusal = machine.Ranking(p.Group, q); refusal != nil {
			w.t.Fatal(refusal)
		}
		page = history.Page{Prefix: got.Ranking.Prefix, Key: got.Ranking.Key, Sum: got.Sum.String()}
	}
	page.Count, page.More = got.Count, got.More
	for _, e := range got.Entries {
		page.Entries = append(page.Entries, history.Ranked(e))
	}
	w.recorder.Complete(w.process, id, history.TypeOK, history.Reply{Status: 200, Revision: got.Revision, Outcomes: []history.Outcome{{Page: &page}}})
}

// falsifyPages changes the pages of a ranking on all nodes in the same way.
func falsifyPages(name string, change func(*history.Page)) func(*testing.T, *files) {
	return func(_ *testing.T, f *files) {
		for _, e := range f.history {
			if e.Op == nil || e.Op.Parts[0].Rank == nil || e.Op.Parts[0].Group != name {
				continue
			}
			at := slices.IndexFunc(f.history, func(c history.Entry) bool { return c.Reply != nil && c.ID == e.ID })
			change(f.history[at].Reply.Outcomes[0].Page)
		}
	}
}

// TestBacklog compares the model with the state machine while more is due than one command lets
// expire. Real runs rarely have such a backlog.
func TestBacklog(t *testing.T) {
	for _, level := range []fsm.Level{3, 4, 5} {
		w, random := newWorldAt(t, level), rand.New(rand.NewPCG(uint64(level), 1))
		if level >= 4 {
			w.declare("top", "watch-", "k0")
		}
		for range need.ByTier(500, 1500) {
			p := randomChange(random, level)
			switch random.IntN(8) {
			case 0:
				w.now += time.Duration(random.IntN(10)) * time.Millisecond
				w.apply(fsm.Command{Type: fsm.TypeExpire, ExpireMax: random.Uint64N(4)})
			case 1:
				w.change(history.Op{Workload: "watch", Kind: history.Batch, Parts: []history.Part{p, randomChange(random, level)}})
			default:
				w.change(op("watch", p))
			}
			if level >= 4 && random.IntN(4) == 0 {
				q := history.RankQuery{Limit: 1 + random.IntN(4), Ascending: random.IntN(2) == 0, Around: p.Contributor}
				w.readPage(op("watch", history.Part{Kind: history.Read, Group: p.Group, Keys: []string{"k0"}, Rank: &q}))
				w.readPage(op("watch", history.Part{Kind: history.Read, Group: "top", Rank: &history.RankQuery{Limit: q.Limit, Ascending: q.Ascending}}))
			}
		}
		w.tellPrefix("prefixPoll-1", false)
		for _, r := range w.judge(t, "replay", "watch", "rankings") {
			if r.Outcome != checker.Valid {
				t.Errorf("level %d: %s is %s: %v", level, r.Name, r.Outcome, r.Findings)
			}
		}
	}
}

// randomChange returns a change of a watched group. Most of them expire soon.
func randomChange(random *rand.Rand, level fsm.Level) history.Part {
	counters := []history.Counter{by(fmt.Sprint("k", random.IntN(2)), int64(random.IntN(4)-1)), by("all", 1)}
	p := part(history.Increase, "watch-"+string(rune('a'+random.IntN(3))), counters[:1+random.IntN(2)]...)
	p.TTL = (time.Duration(1+random.IntN(40)) * time.Millisecond).String()
	if random.IntN(10) == 0 {
		p.TTL = "2020-01-01T00:00:00.000Z"
	}
	id := fmt.Sprint("id-", random.IntN(12))
	if random.IntN(4) == 0 {
		p.Min, p.Max, p.Clamp = new(int64), new(int64(4)), random.IntN(2) == 0
	}
	switch choice := random.IntN(20); {
	case choice == 0:
	case choice == 2 && level >= 4:
		if p.Inherit, p.IfNone = true, random.IntN(2) == 0; random.IntN(2) == 0 {
			p.TTL, p.IfNone = "", false
		}
	case choice == 3 && level >= 4:
		p = history.Part{Kind: history.Set, Group: p.Group, Counters: counters[:1], TTL: p.TTL, Whole: true}
		if random.IntN(2) == 0 {
			p.Kind, p.Counters[0].Value, p.Existing = history.Increase, 0, true
		}
	case choice == 1:
		return part(history.Set, p.Group, by("k1", []int64{0, math.MaxInt64, math.MinInt64}[random.IntN(3)]))
	case choice < 10 || level < 4:
		p.Hold = id
	case choice == 10:
		return history.Part{Kind: history.Withdraw, Group: p.Group, Keys: []string{"k0", "all"}, Contributor: id}
	case choice < 15:
		p.Kind, p.Contributor, p.Exclusive = history.Contribute, id, []string{"k0", "k1"}
	default:
		p.Kind, p.Contributor, p.IfNone, p.Existing = history.IncreaseContribution, id, choice == 15, choice == 16
	}
	return p
}
