package workload

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"time"

	"tally/jepsen-lite/history"
)

// contributedPrefix is the prefix of the IDs of the groups of the contributed workload.
const contributedPrefix = "contributed-"

// contributedKeys returns the counters of these groups. The first two are the options of a poll.
func contributedKeys() []string { return []string{"yes", "no", "gifts"} }

// contributor returns one of a few users, so that contributions are often repeated and changed. The
// names have different lengths, and some need escaping.
func contributor(random *rand.Rand) string {
	users := []string{"ann", "b", "ab", "cy/increase", "dé %2F", "e?&=+"}
	return users[random.IntN(len(users))]
}

// The contributed workload changes contributions and their counters. It reads them, and both sorts
// of rankings. It uses several groups at a time, so that these overtake each other.
type contributed struct{ *generated }

func (s *Suite) newContributed() contributed {
	w := contributed{s.newGenerated(contributedChange)}
	w.parts = []string{"a", "b", "c"}
	return w
}

func (w contributed) turn(ctx context.Context, c *client) {
	if c.random.IntN(4) > 0 {
		w.generated.turn(ctx, c)
		return
	}
	group := pick(c.random, w.groups.take(c.lane, 1, w.parts...))
	q := history.RankQuery{Limit: 1 + c.random.IntN(8), Ascending: c.random.IntN(3) == 0}
	switch around := c.random.IntN(3) == 0; c.random.IntN(10) {
	case 0:
		c.changeRanking(ctx)
	case 1, 2:
		c.one(ctx, history.Part{Kind: history.Read, Group: group, Contributor: contributor(c.random)})
	case 3, 4, 5:
		if around {
			q.Around = contributor(c.random)
		}
		c.readPage(ctx, history.Part{Kind: history.Read, Group: group, Keys: []string{pick(c.random, contributedKeys())}, Rank: &q})
	default:
		if around {
			q.Around = group
		}
		c.readPage(ctx, history.Part{Kind: history.Read, Group: pick(c.random, rankings()).name, Rank: &q})
	}
}

// contributedChange returns a change of a contribution, or a plain change of the same counters. The
// values are small, so that many are equal.
func contributedChange(random *rand.Rand, group string) history.Part {
	keys := contributedKeys()
	change := []history.Counter{{Key: pick(random, keys), Value: int64(random.IntN(5) - 1)}}
	switch random.IntN(16) {
	case 0:
		return history.Part{Kind: history.Set, Group: group, Counters: change, Keep: keep(random)}
	case 1:
		return history.Part{Kind: history.Delete, Group: group, Keys: []string{change[0].Key}}
	case 2, 3:
		part := history.Part{Kind: history.Increase, Group: group, Counters: change}
		if random.IntN(3) == 0 {
			part.TTL = ttl(random)
		}
		return part
	}
	return contribution(random, group, keys)
}

// contribution returns a change of a user's contribution to one of the keys.
func contribution(random *rand.Rand, group string, keys []string) history.Part {
	part := history.Part{Kind: history.Contribute, Group: group, Contributor: contributor(random),
		Counters: []history.Counter{{Key: pick(random, keys), Value: int64(random.IntN(5) - 1)}}}
	switch random.IntN(8) {
	case 5, 6, 7:
		part.Keep = keep(random)
	case 0:
		return history.Part{Kind: history.Withdraw, Group: group, Contributor: part.Contributor, Keys: []string{part.Counters[0].Key}}
	case 1, 2:
		part.Kind = history.IncreaseContribution
	case 3, 4: // a vote
		part.Counters[0], part.Exclusive = history.Counter{Key: pick(random, keys[:2]), Value: 1}, keys[:2]
	}
	switch random.IntN(8) {
	case 0:
		part.TTL = "none"
	case 1, 2, 3:
		part.TTL, part.IfNone = ttl(random), random.IntN(3) == 0
	}
	if random.IntN(5) == 0 {
		part.Min, part.Max, part.Clamp = new(int64), new(int64(4)), random.IntN(2) == 0
	}
	part.Existing = random.IntN(10) == 0
	return part
}

func keep(random *rand.Rand) string { return pick(random, []string{"", "highest", "lowest"}) }

func pick[T any](random *rand.Rand, choices []T) T { return choices[random.IntN(len(choices))] }

// contributionContent is a contribution in a reply.
type contributionContent struct {
	Value        int64      `json:"value"`
	Counter      int64      `json:"counter"`
	Contributors int        `json:"contributors"`
	Expires      *time.Time `json:"expires"`
}

func contributionsOf(received map[string]contributionContent) map[string]history.Contribution {
	if len(received) == 0 {
		return nil
	}
	all := make(map[string]history.Contribution, len(received))
	for key, c := range received {
		one := history.Contribution{Value: c.Value, Counter: c.Counter, Contributors: c.Contributors}
		if c.Expires != nil {
			one.ExpiresMs = c.Expires.UnixMilli()
		}
		all[key] = one
	}
	return all
}

// decodeContribution decodes the reply to a change of one contribution, as if it were the result of
// an operation in a batch.
func decodeContribution(body []byte, c *content) error {
	var reply struct {
		contributionContent
		Group    string                         `json:"group"`
		Key      string                         `json:"key"`
		Revision uint64                         `json:"revision"`
		Changed  bool                           `json:"changed"`
		Others   map[string]contributionContent `json:"others"`
	}
	reply.Others = map[string]contributionContent{}
	if err := json.Unmarshal(body, &reply); err != nil {
		return err
	}
	if _, twice := reply.Others[reply.Key]; twice || reply.Others == nil {
		return errors.New(`"others" is null or has the key itself`)
	}
	reply.Others[reply.Key] = reply.contributionContent
	*c = content{Group: reply.Group, Revision: reply.Revision, Changed: reply.Changed, Contributions: reply.Others}
	return nil
}
