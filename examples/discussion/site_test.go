package discussion

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
	"tally/server/servertest"
)

var postCount = flag.Int("posts", 600, "how many posts the generated site has")

const (
	channels = 40 // with their weeks, far more parents than a cluster can have rankings
	weeks    = 3
	users    = 300
	spammers = 20 // the first users
)

// firstWeek begins in 2029, but belongs to 2030.
var firstWeek = time.Date(2029, 12, 31, 0, 0, 0, 0, time.UTC)

func userName(i int) string { return fmt.Sprint("user", i) }

func postOf(id int) Post {
	return Post{ID: id, Channel: id % channels, Published: firstWeek.Add(time.Duration(id*7919%(weeks*7*24)) * time.Hour)}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSite(t *testing.T) Site {
	need.Slow(t)
	site := Site{servertest.Start(t).Client()}
	check(t, site.Setup(t.Context()))
	check(t, site.Setup(t.Context()))
	return site
}

func TestManualQuotesTheRecipe(t *testing.T) {
	recipetest.CheckQuotesBelow(t, "../../docs/using/recipes.md", "A discussion site", "go", "site.go")
}

// thread is what a post and its comments should show. Each map has the values of the users.
type thread struct {
	votes, hearts map[string]int64
	comments      []map[string]int64
}

func sum(values map[string]int64) (total int64) {
	for _, value := range values {
		total += value
	}
	return total
}

// discuss publishes a post, and lets users comment, vote and react. Every call is delivered twice.
func discuss(t *testing.T, site Site, p Post) (thread, error) {
	ctx, r := t.Context(), rand.New(rand.NewPCG(uint64(p.ID), 0))
	want := thread{votes: map[string]int64{}, hearts: map[string]int64{}}
	var err error
	twice := func(call func() error) { err = errors.Join(err, call(), call()) }
	vote := func(group string, votes map[string]int64) {
		user, value := userName(r.IntN(1+r.IntN(users))), r.Int64N(3)-1
		twice(func() error { return site.Vote(ctx, user, group, value) })
		votes[user] = value
	}
	twice(func() error { return site.Publish(ctx, "author", p) })
	activity := r.IntN(3)
	if p.ID%200 == 0 {
		activity = 45 // more comments than fit a page, and users who change their minds
	}
	for id := range activity {
		want.comments = append(want.comments, map[string]int64{})
		twice(func() error { return site.Comment(ctx, "author", p, id) })
		vote(p.Group(), want.votes)
		other := r.IntN(id + 1)
		vote(p.CommentGroup(other), want.comments[other])
		user, on := userName(r.IntN(1+r.IntN(users))), r.IntN(4) > 0
		twice(func() error { return site.React(ctx, user, p, "heart", on) })
		maps.Copy(want.hearts, toggle(user, on))
	}
	return want, err
}

// eachPost calls do for all posts, many at a time, as the requests of a busy site do.
func eachPost(t *testing.T, do func(Post) error) {
	t.Helper()
	var calls errgroup.Group
	calls.SetLimit(256)
	for id := range *postCount {
		calls.Go(func() error { return do(postOf(id)) })
	}
	check(t, calls.Wait())
}

// TestGeneratedSite compares every number and list of a site with a model, before and after it bans
// its spammers.
func TestGeneratedSite(t *testing.T) {
	site, threads := newSite(t), make([]thread, *postCount)
	eachPost(t, func(p Post) (err error) {
		threads[p.ID], err = discuss(t, site, p)
		return err
	})
	compare := func() {
		compareFeeds(t, site, threads)
		compareTopPosts(t, site, threads)
		eachPost(t, func(p Post) error { return compareComments(t, site, p, threads[p.ID]) })
	}
	compare()

	start := time.Now()
	for i := range spammers {
		check(t, site.Ban(t.Context(), userName(i)))
	}
	t.Logf("banning a spammer among %d posts took %v", *postCount, time.Since(start)/spammers)
	for _, want := range threads {
		for _, values := range append(want.comments, want.votes, want.hearts) {
			for i := range spammers {
				delete(values, userName(i))
			}
		}
	}
	compare()
}

func compareFeeds(t *testing.T, site Site, threads []thread) {
	t.Helper()
	for first := 0; first < len(threads); first += 50 {
		var posts []Post
		for id := first; id < min(first+50, len(threads)); id++ {
			posts = append(posts, postOf(id))
		}
		reader := userName(first / 50 % (2 * spammers))
		cards, err := site.Feed(t.Context(), reader, posts)
		check(t, err)
		for i, p := range posts {
			card, w := cards[i], threads[p.ID]
			got := []int64{card.Value("score"), card.Value("heart"), card.Value("comments"), card.Contribution("score"), card.Contribution("heart")}
			if want := []int64{sum(w.votes), sum(w.hearts), int64(len(w.comments)), w.votes[reader], w.hearts[reader]}; !slices.Equal(got, want) {
				t.Fatalf("%s sees %v in %s, want %v", reader, got, p.Group(), want)
			}
		}
	}
}

func compareTopPosts(t *testing.T, site Site, threads []thread) {
	t.Helper()
	type board struct{ channel, week int }
	const week = 7 * 24 * time.Hour
	scores := map[board]map[string]int64{}
	for id, want := range threads {
		p := postOf(id)
		b := board{p.Channel, int(p.Published.Sub(firstWeek) / week)}
		if scores[b] == nil {
			scores[b] = map[string]int64{}
		}
		scores[b][p.Group()] = sum(want.votes)
	}
	for b, want := range scores {
		page, err := site.TopOfWeek(t.Context(), b.channel, firstWeek.Add(time.Duration(b.week)*week))
		check(t, errors.Join(err, compareRanks(page.Entries, want, min(10, len(want)))))
	}
}

func compareComments(t *testing.T, site Site, p Post, want thread) (err error) {
	scores := map[string]int64{}
	for id, votes := range want.comments {
		scores[p.CommentGroup(id)] = sum(votes)
	}
	var entries []counter.RankEntry
	for page := (counter.RankPage{More: true}); page.More; entries = append(entries, page.Entries...) {
		if page, err = site.Comments(t.Context(), p, page.Cursor); err != nil {
			return err
		}
	}
	return compareRanks(entries, scores, len(scores))
}

// compareRanks returns an error unless entries are the count best of the scores, in order.
func compareRanks(entries []counter.RankEntry, scores map[string]int64, count int) error {
	best := slices.Sorted(maps.Values(scores))
	slices.Reverse(best)
	seen := map[string]bool{}
	matches := slices.EqualFunc(entries, best[:count], func(e counter.RankEntry, want int64) bool {
		score, exists := scores[e.ID]
		isNew := !seen[e.ID]
		seen[e.ID] = true
		return exists && isNew && score == want && e.Value == want
	})
	if !matches {
		return fmt.Errorf("got %v, want the best %d of %v", entries, count, scores)
	}
	return nil
}

func TestFirstVisitAndMistakes(t *testing.T) {
	site, ctx, p := newSite(t), t.Context(), postOf(1)
	if cards, err := site.Feed(ctx, "", nil); len(cards) != 0 || err != nil {
		t.Errorf("an empty feed: %v, %v", cards, err)
	}
	if err := site.Vote(ctx, "ann", p.Group(), 1); !errors.Is(err, counter.CounterNotFound) {
		t.Errorf("a vote on a post that does not exist: %v", err)
	}
	check(t, site.Publish(ctx, "bob", p))
	check(t, site.Vote(ctx, "ann", p.Group(), -1000))
	if site.React(ctx, "ann", p, "score", true) == nil {
		t.Error("a reaction has changed the score")
	}
	check(t, site.Publish(ctx, "bob", p)) // a late duplicate
	if cards, err := site.Feed(ctx, "", []Post{p}); err != nil || cards[0].Value("score") != -1 {
		t.Errorf("a visitor's feed: %v, %v", cards, err)
	}
}

func TestFollowers(t *testing.T) {
	site, ctx := newSite(t), t.Context()
	for _, user := range []string{"ann", "bob", "bob", "cy", "spammer"} {
		check(t, site.Follow(ctx, user, "author", true))
	}
	check(t, site.Follow(ctx, "cy", "author", false))
	check(t, site.Ban(ctx, "spammer"))
	page, err := site.Followers(ctx, "author", "")
	check(t, errors.Join(err, compareRanks(page.Entries, map[string]int64{"ann": 1, "bob": 1}, 2)))
	page, err = site.Tally.Contributors(ctx, "user:bob", "following", counter.RankQuery{})
	check(t, errors.Join(err, compareRanks(page.Entries, map[string]int64{"author": 1}, 1)))
}

func TestBanOutlastsAnEarlierTemporaryBan(t *testing.T) {
	need.Slow(t)
	node, ctx := servertest.Start(t), t.Context()
	site := Site{node.Client()}
	_, err := site.Tally.Set(ctx, "ban:spammer", map[string]int64{"banned": 1}, client.TTL(24*time.Hour))
	check(t, err)
	check(t, site.Ban(ctx, "spammer"))
	node.Advance(25 * time.Hour)
	if err := site.Follow(ctx, "spammer", "author", true); !errors.Is(err, ErrBanned) {
		t.Errorf("a write on the day after the ban: %v", err)
	}
}

func TestNoVoteSurvivesABan(t *testing.T) {
	site, ctx := newSite(t), t.Context()
	var posts []Post
	var voting, started sync.WaitGroup
	for id := range 20 {
		p := postOf(id)
		posts = append(posts, p)
		check(t, site.Publish(ctx, "author", p))
		started.Add(1)
		voting.Go(func() {
			err := site.Vote(ctx, "spammer", p.Group(), 1)
			for started.Done(); err == nil; {
				err = site.Vote(ctx, "spammer", p.Group(), 1)
			}
			if !errors.Is(err, ErrBanned) {
				t.Error(err)
			}
		})
	}
	started.Wait()
	check(t, site.Ban(ctx, "spammer"))
	voting.Wait()
	cards, err := site.Feed(ctx, "spammer", posts)
	check(t, err)
	if at := slices.IndexFunc(cards, func(card *counter.Reading) bool { return card.Value("score") != 0 }); at >= 0 {
		t.Errorf("a vote has survived: %+v", cards[at])
	}
}
