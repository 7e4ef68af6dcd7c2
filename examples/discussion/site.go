// Package discussion keeps the numbers of a discussion site: docs/using/recipes.md#a-discussion-site.
package discussion

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/client"
	"tally/counter"
)

// Post identifies a post.
type Post struct {
	ID, Channel int
	Published   time.Time
}

// Group returns an ID such as post:7/2030-W01:42.
func (p Post) Group() string { return fmt.Sprint(weekOf(p.Channel, p.Published), p.ID) }

// CommentGroup returns an ID such as comment:42:3.
func (p Post) CommentGroup(id int) string { return fmt.Sprint(p.thread(), id) }

func (p Post) thread() string { return fmt.Sprintf("comment:%d:", p.ID) }

func weekOf(channel int, t time.Time) string {
	year, week := t.UTC().ISOWeek()
	return fmt.Sprintf("post:%d/%d-W%02d:", channel, year, week)
}

// Site is the backend's client, which has the role service.
type Site struct{ Tally *client.Client }

// Setup declares the rankings. Call it whenever the backend starts.
func (s Site) Setup(ctx context.Context) error {
	return errors.Join(
		s.Tally.DeclareRanking(ctx, counter.Ranking{Name: "posts", Prefix: "post:*:", Key: "score"}),
		s.Tally.DeclareRanking(ctx, counter.Ranking{Name: "comments", Prefix: "comment:*:", Key: "score"}))
}

// ErrBanned means that the user is banned, and that nothing was changed.
var ErrBanned = errors.New("the user is banned")

func (s Site) write(ctx context.Context, user string, operations ...counter.Operation) error {
	allowed := client.OpRequireKeys("ban:"+user, []string{"banned"}, client.Max(0))
	_, err := s.Tally.Batch(ctx, append(operations, allowed))
	if errors.Is(err, counter.ConditionFailed) {
		return ErrBanned
	}
	return err
}

// Ban stops the user's writes, and then removes their votes, reactions and follows.
func (s Site) Ban(ctx context.Context, user string) error {
	forever := client.Expire(counter.Expiry{Rule: counter.ExpireNever}) // an earlier ban may have a TTL
	if _, err := s.Tally.Set(ctx, "ban:"+user, map[string]int64{"banned": 1}, forever); err != nil {
		return err
	}
	_, err := s.Tally.WithdrawAll(ctx, user)
	return err
}

// Publish creates the counters of a post.
func (s Site) Publish(ctx context.Context, user string, p Post) error {
	zeros := map[string]int64{"score": 0, "heart": 0, "laugh": 0}
	return s.write(ctx, user, client.OpIncrease(p.Group(), zeros))
}

// Comment ranks a new comment with the score 0, and counts it in its post.
func (s Site) Comment(ctx context.Context, user string, p Post, id int) error {
	comment := p.CommentGroup(id)
	return s.write(ctx, user,
		client.OpIncrease(comment, map[string]int64{"score": 0}),
		client.OpContribute(p.Group(), comment, map[string]int64{"comments": 1}))
}

// Vote sets the user's vote on a post or a comment to 1 or -1. The vote 0 takes it back.
func (s Site) Vote(ctx context.Context, user, group string, vote int64) error {
	score := map[string]int64{"score": min(max(vote, -1), 1)}
	return s.write(ctx, user, client.OpContribute(group, user, score, client.Existing()))
}

// React adds or removes one of the user's reactions to a post.
func (s Site) React(ctx context.Context, user string, p Post, reaction string, on bool) error {
	if reaction != "heart" && reaction != "laugh" {
		return fmt.Errorf("there is no reaction %q", reaction)
	}
	return s.write(ctx, user, client.OpContribute(p.Group(), user, toggle(reaction, on), client.Existing()))
}

// Follow makes the user follow the author, or ends that.
func (s Site) Follow(ctx context.Context, user, author string, on bool) error {
	return s.write(ctx, user,
		client.OpContribute("user:"+author, user, toggle("followers", on)),
		client.OpContribute("user:"+user, author, toggle("following", on)))
}

func toggle(key string, on bool) map[string]int64 {
	if on {
		return map[string]int64{key: 1}
	}
	return map[string]int64{key: 0}
}

// Feed reads the counters of posts in one query, with the contributions of user unless that is "".
func (s Site) Feed(ctx context.Context, user string, posts []Post) ([]*counter.Reading, error) {
	var parts []client.Part
	for _, p := range posts {
		parts = append(parts, client.Part{Group: p.Group(), User: user})
	}
	feed, err := s.Tally.Query(ctx, parts...)
	var cards []*counter.Reading
	for _, result := range feed.Results {
		if result.Err != nil {
			return nil, result.Err
		}
		cards = append(cards, result.Reading)
	}
	return cards, err
}

// Comments returns a page of a post's comments, the best first. after is "" or a page's Cursor.
func (s Site) Comments(ctx context.Context, p Post, after string) (counter.RankPage, error) {
	return s.Tally.Ranking(ctx, "comments", counter.RankQuery{Prefix: p.thread(), Limit: 20, After: after})
}

// TopOfWeek returns the ten best posts that a channel published in the week of t.
func (s Site) TopOfWeek(ctx context.Context, channel int, t time.Time) (counter.RankPage, error) {
	return s.Tally.Ranking(ctx, "posts", counter.RankQuery{Prefix: weekOf(channel, t)})
}

// Followers returns a page of an author's followers, and their number in Count.
func (s Site) Followers(ctx context.Context, author, after string) (counter.RankPage, error) {
	return s.Tally.Contributors(ctx, "user:"+author, "followers", counter.RankQuery{Limit: 100, After: after})
}
