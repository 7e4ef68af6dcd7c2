//go:build upgrade

package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// The data that releases have from cluster level 4 on: contributions, rankings and Redis databases.

// changesOfLevel4 gives likes to three groups whose IDs begin with group. Two groups and two users tie.
func changesOfLevel4(group string) []change {
	give := func(kind counter.Kind, to, user, key string, value int64) counter.Operation {
		return counter.Operation{Kind: kind, Group: group + to, Contributor: user, Counters: []counter.Counter{{Key: key, Value: value}}}
	}
	expiring, exclusive, existing := give(counter.Contribute, "-b", "ann", "likes", 3), give(counter.Contribute, "-a", "ann", "no", 1), give(counter.Increase, "-a", "", "missing", 1)
	expiring.Expiry = counter.Expiry{Rule: counter.ExpireAfter, Ms: (24 * time.Hour).Milliseconds()}
	exclusive.Exclusive, existing.Existing = []string{"yes", "no"}, true
	return []change{
		{operations: []counter.Operation{give(counter.Contribute, "-c", "bob", "likes", 2), give(counter.Contribute, "-c", "eve", "likes", 7), give(counter.Contribute, "-a", "ann", "yes", 1)}},
		{operations: []counter.Operation{give(counter.IncreaseContribution, "-c", "ann", "likes", 2), expiring, exclusive}},
		{operations: []counter.Operation{{Kind: counter.Withdraw, Group: group + "-c", Contributor: "eve", Keys: []string{"likes"}}}},
		{operations: []counter.Operation{give(counter.Contribute, "-a", "bob", "likes", 4)}},
		{operations: []counter.Operation{existing}, refusal: counter.CounterNotFound},
	}
}

// rank declares a ranking of the likes of group. Numbered groups share one, because rankings are limited.
func (c *cluster) rank(group string) {
	c.t.Helper()
	name := strings.TrimRight(group, "0123456789")
	if err := c.client.DeclareRanking(c.t.Context(), counter.Ranking{Name: name, Prefix: name, Key: "likes"}); err != nil {
		c.t.Fatal(err)
	}
}

// readContributions fills in the contributions of a group that changesOfLevel4 or 5 has written.
func (c *cluster) readContributions(g *group) {
	c.t.Helper()
	if !slices.ContainsFunc([]string{"-a", "-b", "-c", "-best"}, func(suffix string) bool { return strings.HasSuffix(g.Group, suffix) }) {
		return
	}
	reading, readErr := c.client.Contributions(c.t.Context(), g.Group, "ann")
	page, err := c.client.Contributors(c.t.Context(), g.Group, "likes", counter.RankQuery{Limit: 10})
	if err := errors.Join(readErr, err); err != nil {
		c.t.Fatal(err)
	}
	g.OfAnn, g.Contributors = reading.Contributions, page.Entries
}

// readRankings returns the entries of all rankings. It waits until they are built.
func (c *cluster) readRankings() map[counter.Ranking][]counter.RankEntry {
	c.t.Helper()
	declared, err := c.client.Rankings(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	rankings := map[counter.Ranking][]counter.RankEntry{}
	for _, ranking := range declared {
		await.True(c.t, "the ranking "+ranking.Name, func() bool {
			page, err := c.client.Ranking(c.t.Context(), ranking.Name, counter.RankQuery{Limit: counter.RankEntriesMax})
			rankings[ranking.Ranking] = page.Entries
			return err == nil
		})
	}
	return rankings
}

// inDatabase sends a command to a database of Redis, until its outcome is known.
func (c *cluster) inDatabase(n *launch.Node, database int, command ...any) (reply string) {
	c.t.Helper()
	calls := redis.NewClient(&redis.Options{Addr: n.RedisAddr, DB: database, ReadTimeout: callTimeout, MaxRetries: -1})
	defer func() { _ = calls.Close() }()
	var value any
	var err error
	await.True(c.t, "a reply from the Redis port of "+n.ID, func() bool {
		value, err = calls.Do(c.t.Context(), command...).Result()
		return !redis.HasErrorPrefix(err, "TRYAGAIN") && !redis.HasErrorPrefix(err, "UNKNOWN")
	})
	if err != nil {
		c.t.Fatalf("%q in database %d of %s: %v", command, database, n.ID, err)
	}
	return fmt.Sprint(value)
}

// writeDatabases writes one key to two databases, and a key that is no valid group ID.
func (c *cluster) writeDatabases(n *launch.Node, key string) {
	c.t.Helper()
	c.inDatabase(n, 1, "SET", key, 11, "EX", 86400)
	c.inDatabase(n, 15, "HSET", key, "field", 15)
	c.inDatabase(n, 0, "SET", key+"\x00\xff", 10)
}

// wantDatabases checks what writeDatabases has written.
func (c *cluster) wantDatabases(n *launch.Node, key string) {
	c.t.Helper()
	got := []string{c.inDatabase(n, 1, "GET", key), c.inDatabase(n, 15, "HGET", key, "field"), c.inDatabase(n, 0, "GET", key+"\x00\xff"), c.inDatabase(n, 2, "EXISTS", key)}
	if want := []string{"11", "15", "10", "0"}; !slices.Equal(got, want) {
		c.t.Errorf("the databases of %s have %q for %s, want %q", n.ID, got, key, want)
	}
}
