package client_test

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// Names for generated reads. Some need escaping in a path or in JSON, and some are not valid.
var (
	readGroups   = []string{"g", "poll", "secret", `g/"error" é?%2F`, "g" + strings.Repeat("x", counter.GroupBytesMax-1), "none", "a@TOPIC#b", ".."}
	readKeys     = []string{"n", "yes", "no", "a/b &+", "..", "none"}
	readUsers    = []string{"ann", "bob", `"replayed" é/+`, "..", strings.Repeat("u", counter.UserBytesMax), "none", "a\n", "\xff"}
	readRankings = []string{"r", "all", "none", "a b"}
)

// randomRead returns a read of any kind that can share a query, and its description.
func randomRead(t *testing.T, random *rand.Rand) (string, func(*client.Client) (any, error)) {
	pick := func(names ...string) string { return names[random.IntN(len(names))] }
	ctx, kind := t.Context(), pick("Get", "GetStale", "Contributions", "Contributors", "ContributorsStale", "Ranking", "RankingStale")
	group, user, key, ranking := pick(readGroups...), pick(readUsers...), pick(readKeys...), pick(readRankings...)
	keys := []string{key, pick(readKeys...)}[:random.IntN(3)]
	q := counter.RankQuery{Limit: []int{0, 1, 2, 20, 20, 21, -1}[random.IntN(7)], Ascending: random.IntN(2) == 0, Around: pick("", "", user, group)}
	return fmt.Sprintf("%s of %q %q %q %q %q %+v", kind, group, user, key, keys, ranking, q), func(calls *client.Client) (any, error) {
		switch kind {
		case "Get":
			return calls.Get(ctx, group, keys...)
		case "GetStale":
			return calls.GetStale(ctx, group, keys...)
		case "Contributions":
			return calls.Contributions(ctx, group, user, keys...)
		case "Contributors":
			return calls.Contributors(ctx, group, key, q)
		case "ContributorsStale":
			return calls.ContributorsStale(ctx, group, key, q)
		case "Ranking":
			return calls.Ranking(ctx, ranking, q)
		}
		return calls.RankingStale(ctx, ranking, q)
	}
}

// fillForReads writes contributions under all valid names, and declares two rankings.
func fillForReads(t *testing.T, admin *client.Client) {
	for i, group := range readGroups[:5] {
		for j, user := range readUsers[:5] {
			for _, key := range readKeys[j%2 : 5] {
				_, err := admin.Contribute(t.Context(), group, user, map[string]int64{key: int64(1 + (i+j)%3)}, client.TTL(time.Hour))
				must(err)
			}
		}
	}
	must(admin.DeclareRanking(t.Context(), counter.Ranking{Name: "r", Prefix: "g", Key: "n"}))
	must(admin.DeclareRanking(t.Context(), counter.Ranking{Name: "all", Key: "yes"}))
	time.Sleep(time.Second) // the node builds the rankings
}

// outcomeText describes every field of a result and of its error.
func outcomeText(result any, err error) string {
	refusal, _ := errors.AsType[*counter.Error](err)
	text, _ := json.Marshal(refusal)
	return fmt.Sprintf("%+v, %v, %s", result, err, text)
}

func TestSharedReadsEqualSingleReads(t *testing.T) {
	const rules = `[{groups: ["g*"], keys: [n], may: [read, contributors]}, {groups: [poll], keys: [yes, no], may: [read, contribute], max: 1, exclusive: true}]`
	secret, dir := bytes.Repeat([]byte("secret"), 10), t.TempDir()
	must(os.WriteFile(filepath.Join(dir, "secret"), secret, 0o600))
	must(os.WriteFile(filepath.Join(dir, "rules"), []byte(rules), 0o600))
	key, err := identity.NewSecret(secret)
	must(err)
	mint := func(claims identity.Claims) string {
		claims.User, claims.Issued = "ann", time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
		claims.Expires = claims.Issued.Add(time.Hour)
		token, err := identity.Mint(key, claims)
		must(err)
		return token
	}
	admin := mint(identity.Claims{Role: identity.RoleAdmin})
	options := clustertest.Options{Nodes: 1, Header: map[string]string{"Authorization": "Bearer " + admin}, Configure: func(c *server.Config) {
		c.Identity, c.JWTSecretFile, c.UserRulesFile = server.IdentityJWT, filepath.Join(dir, "secret"), filepath.Join(dir, "rules")
		c.UserReadsMax = 0 // single reads would reach the rate limit
	}}
	random := rand.New(rand.NewPCG(need.Seeds(t, 1)[0], 0))
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		dial := func(token string, options ...client.Option) (*client.Client, *tap) {
			return dialTapped(t, c, c.WaitLeader(), append(options, client.WithToken(token), client.WithoutDiscovery())...)
		}
		filler, _ := dial(admin)
		fillForReads(t, filler)
		for name, claims := range map[string]identity.Claims{
			"service":        {Role: identity.RoleService},
			"narrow service": {Role: identity.RoleService, Groups: []string{"g*"}, May: []identity.Verb{identity.Read}},
			"user":           {},
		} {
			shared, p := dial(mint(claims))
			single, _ := dial(mint(claims), client.WithoutSharing())
			var checks []func()
			for range 4 * crowd {
				what, read := randomRead(t, random)
				want := outcomeText(read(single))
				checks = append(checks, func() {
					if got := outcomeText(read(shared)); got != want {
						t.Errorf("%s: %s:\nshared %s\nsingle %s", name, what, got, want)
					}
				})
			}
			together(len(checks), func(i int) { checks[i]() })
			if len(p.requests("/v1/query")) == 0 {
				t.Errorf("%s: no reads have shared a query", name)
			}
		}
	})
}
