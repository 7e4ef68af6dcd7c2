package httpapi_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// The types of the responses. They share no code with the server.
type (
	feedEvent struct {
		Revision                uint64
		Type, Group, Key        string
		Value, Delta, TimeMs    int64
		User, Hold, Contributor string
		Expired                 bool
		Previous, Contribution  *int64
	}
	timelinePoint struct {
		Time           time.Time
		Value, High    int64
		Added, Removed *big.Int
	}
	timelineLine struct {
		Start, Peak *int64
		Points      []timelinePoint
	}
	timelineReply struct {
		Group        string
		Revision     uint64
		Since, Until time.Time
		StepMs       int64
		Counters     map[string]timelineLine
		ChangeCount  int
		Changes      []feedEvent
	}
)

func decodeAs[T any](t *testing.T, body []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(body, &value); err != nil {
		t.Fatalf("%v in %s", err, body)
	}
	return value
}

// The groups begin with each other's IDs, so that a search for one also finds the others.
var (
	timelineGroups = []string{"g", "g1", "g11", "g2", "g22", "g3"}
	timelineKeys   = []string{"a", "b", "c"}
)

// TestTimelinesAgreeWithTheFeed makes random writes while leaders are killed, and then compares random
// timelines, which all nodes compute at once, with what a consumer of the change feed computes.
func TestTimelinesAgreeWithTheFeed(t *testing.T) {
	for seed := range uint64(need.ByTier(2, 12)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			options := clustertest.Options{Configure: func(c *server.Config) {
				if c.History = 10 * time.Minute; c.NodeID == "n3" && seed%2 == 1 { // a short one is written to files often
					c.History = 0 // so it reads from the others
				}
			}}
			clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
				random, began := rand.New(rand.NewPCG(seed, 1)), time.Now()
				for range 3 {
					writeRandomly(c, random, 60)
					leader := c.WaitLeader()
					[]func(){leader.Crash, leader.Kill}[random.IntN(2)]()
					writeRandomly(c, random, 20)
					leader.Start()
					c.WaitAgree()
					compareTimelines(t, c, random, began)
				}
				feed := readFeed(t, c.WaitLeader())
				wantAllSorts(t, feed)
				compareWithEarlierEvents(t, feed)
			})
		})
	}
}

// compareWithEarlierEvents checks that each previous value and each contribution follows from the events
// before it, and that no other event has these fields.
func compareWithEarlierEvents(t *testing.T, feed []feedEvent) {
	type state struct {
		value         int64
		contributions map[string]int64
	}
	counters := map[[2]string]state{}
	for _, e := range feed {
		name := [2]string{e.Group, e.Key}
		c, exists := counters[name]
		if !exists {
			c.contributions = map[string]int64{}
		}
		var previous, contribution *int64
		switch {
		case e.Type == "set" || e.Type == "delete":
			previous = new(c.value)
		case e.Contributor != "" && (e.Value == math.MaxInt64 || e.Value == math.MinInt64) && e.Contribution != nil:
			// A withdrawal stops at the limits of an int64, so its delta may be only a part of the contribution.
			contribution = e.Contribution
		case e.Contributor != "":
			contribution = new(c.contributions[e.Contributor] + e.Value - c.value)
		}
		if !reflect.DeepEqual(e.Previous, previous) || !reflect.DeepEqual(e.Contribution, contribution) {
			text, _ := json.Marshal(e)
			t.Fatalf("the event after the state %v is %s", c, text)
		}
		if contribution != nil {
			c.contributions[e.Contributor] = *contribution
		}
		c.value = e.Value
		counters[name] = c
		if e.Type == "delete" {
			delete(counters, name)
		}
	}
}

// wantAllSorts fails if the random writes have left out a sort of event.
func wantAllSorts(t *testing.T, feed []feedEvent) {
	for sort, is := range map[string]func(feedEvent) bool{
		"set":          func(e feedEvent) bool { return e.Type == "set" },
		"delete":       func(e feedEvent) bool { return e.Type == "delete" && !e.Expired },
		"expiry":       func(e feedEvent) bool { return e.Expired },
		"hold":         func(e feedEvent) bool { return e.Hold != "" },
		"contribution": func(e feedEvent) bool { return e.Contributor != "" },
		"huge amount":  func(e feedEvent) bool { return e.Delta > 1<<62 || e.Delta < -1<<62 },
		"large batch":  func(e feedEvent) bool { return e.Group == "g3" && e.Delta == 9 },
	} {
		if !slices.ContainsFunc(feed, is) {
			t.Errorf("the feed has no %s", sort)
		}
	}
}

// writeRandomly sends batches, of which many fail.
func writeRandomly(c *clustertest.Cluster, random *rand.Rand, count int) {
	pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	operation := func() string {
		amount := pick("0", "1", "2", "5", "40", "-3", "1", "7", fmt.Sprint(int64(math.MaxInt64-100)), fmt.Sprint(int64(math.MinInt64)))
		hold, user := `"hold":"`+pick("h1", "h2")+`"`, `"user":"`+pick("ann", "bob")+`"`
		text := pick(
			`"increase",$c`, `"increase",$c`, `"decrease",$c`, `"decrease",$c`, `"increase",$c,"ttl":"1500ms"`, `"increase",$c,"max":20,"clamp":true`,
			`"set",$c`, `"set",$c,"keep":"highest"`, `"delete","keys":["$k"]`, `"delete","all":true`,
			`"increase",$c,"ttl":"2s",`+hold, `"decrease",$c,"ttl":"1h",`+hold, `"confirm",`+hold, `"release",`+hold,
			`"contribute",$c,`+user, `"increase-contribution",$c,"ttl":"1s",`+user, `"withdraw","keys":["$k"],`+user,
			`"once","ttl":"1h","id":"`+fmt.Sprint(random.Int())+`"`)
		text = strings.ReplaceAll(strings.ReplaceAll(text, "$c", `"counters":{"$k":`+amount+`}`), "$k", pick(timelineKeys...))
		return `{"group":"` + timelineGroups[min(random.IntN(6), random.IntN(6))] + `","op":` + text + `}`
	}
	for range count {
		var operations []string
		for range 1 + random.IntN(3) {
			operations = append(operations, operation())
		}
		if random.IntN(12) == 0 { // fills a block of the history, and has values that nobody can read
			up, down := `{"op":"increase","group":"g3","counters":{"a":9}}`, `{"op":"decrease","group":"g3","counters":{"a":9}}`
			operations = slices.Repeat([]string{up, down}, 150)
		}
		nodes := c.Running()
		header := map[string]string{identity.UserHeader: ""}
		if len(operations) < 20 {
			header[identity.UserHeader] = pick("", "ann", "bob")
		}
		nodes[random.IntN(len(nodes))].DoWith(header, "POST", "/v1/batch", `{"operations":[`+strings.Join(operations, ",")+`]}`)
		time.Sleep(time.Duration(random.IntN(4)) * 125 * time.Millisecond)
	}
}

func compareTimelines(t *testing.T, c *clustertest.Cluster, random *rand.Rand, began time.Time) {
	type question struct {
		query url.Values
		reply clustertest.Reply
	}
	feed := readFeed(t, c.WaitLeader())
	// Most ranges begin and end at an event, or a millisecond away from one.
	moment := func() time.Time {
		return time.UnixMilli(feed[random.IntN(len(feed))].TimeMs + []int64{-1, 0, 0, 1, -random.Int64N(3000)}[random.IntN(5)]).UTC()
	}
	questions := make([]question, 60)
	var asking sync.WaitGroup
	for i := range questions {
		since, until := moment(), moment()
		if !since.Before(until) {
			since, until = until.Add(-time.Millisecond), since
		}
		query := url.Values{
			"group": {timelineGroups[random.IntN(len(timelineGroups))]}, "since": {since.Format(time.RFC3339Nano)},
			"step": {fmt.Sprint(1+random.IntN(9), "s")}, "changes": {fmt.Sprint(1 + random.IntN(20))},
			"key": timelineKeys[random.IntN(len(timelineKeys)):][:random.IntN(2)],
		}
		if random.IntN(2) == 0 {
			query.Set("until", until.Format(time.RFC3339Nano))
		}
		if random.IntN(3) == 0 {
			query["type"] = []string{"set", "delete", "increase", "decrease", "set"}[random.IntN(4):][:2]
		}
		if random.IntN(5) == 0 {
			query.Set("since", (time.Since(began) + time.Minute).String())
		}
		n := c.Nodes()[i%3]
		asking.Go(func() { questions[i] = question{query, n.Do("GET", "/v1/groups/-/timeline?"+query.Encode(), "")} })
	}
	asking.Wait()
	feed = readFeed(t, c.WaitLeader()) // with what has expired meanwhile
	for _, q := range questions {
		if !q.reply.OK() {
			t.Fatalf("%s: %v", q.query.Encode(), q.reply)
		}
		got := decodeAs[timelineReply](t, q.reply.Body)
		gotText, _ := json.Marshal(got)
		if wantText, _ := json.Marshal(timelineOfFeed(feed, got, q.query)); string(gotText) != string(wantText) {
			t.Fatalf("%s\ngot  %s\nwant %s", q.query.Encode(), gotText, wantText)
		}
	}
}

// readFeed returns all changes since the cluster began.
func readFeed(t *testing.T, n *clustertest.Node) (feed []feedEvent) {
	end := n.Read("any").Revision
	for position := uint64(0); position < end; {
		r := n.Do("GET", fmt.Sprint("/v1/watch?prefix=&wait=0s&cursor=", position), "")
		page := decodeAs[struct {
			Cursor string
			Events []feedEvent
		}](t, r.Body)
		if _, err := fmt.Sscanf(page.Cursor, "%d", &position); err != nil {
			t.Fatalf("the feed after %d: %v", position, r)
		}
		feed = append(feed, page.Events...)
	}
	return feed
}

// timelineOfFeed computes a timeline slowly. It takes only the revision and the range from the response.
func timelineOfFeed(feed []feedEvent, got timelineReply, query url.Values) timelineReply {
	want := timelineReply{Group: query.Get("group"), Revision: got.Revision, Since: got.Since, Until: got.Until, Counters: map[string]timelineLine{}, Changes: []feedEvent{}}
	if since, err := time.Parse(time.RFC3339, query.Get("since")); err == nil {
		want.Since = since
	}
	if until, err := time.Parse(time.RFC3339, query.Get("until")); err == nil && until.Before(got.Until) {
		want.Until = until
	}
	step, _ := time.ParseDuration(query.Get("step"))
	want.StepMs = step.Milliseconds()
	byKey := map[string][]feedEvent{}
	for _, e := range feed {
		if e.Group != want.Group || e.Revision > want.Revision || len(query["key"]) > 0 && !slices.Contains(query["key"], e.Key) {
			continue
		}
		byKey[e.Key] = append(byKey[e.Key], e)
		isListed := !query.Has("type") || slices.Contains(query["type"], e.Type)
		if isListed && e.TimeMs >= want.Since.UnixMilli() && e.TimeMs < want.Until.UnixMilli() {
			want.Changes = append(want.Changes, e)
		}
	}
	var limit int
	_, _ = fmt.Sscan(query.Get("changes"), &limit)
	slices.Reverse(want.Changes)
	want.ChangeCount, want.Changes = len(want.Changes), want.Changes[:min(len(want.Changes), limit)]
	for key, events := range byKey {
		if last := events[len(events)-1]; last.Type != "delete" || last.TimeMs >= want.Since.UnixMilli() {
			want.Counters[key] = lineOfFeed(events, want.Since, want.Until, step)
		}
	}
	return want
}

// lineOfFeed replays all events of a counter, also those before since, so it knows each true value.
func lineOfFeed(events []feedEvent, since, until time.Time, step time.Duration) timelineLine {
	var value int64
	for len(events) > 0 && events[0].TimeMs < since.UnixMilli() {
		value, events = events[0].Value, events[1:]
	}
	line := timelineLine{Start: new(value), Points: []timelinePoint{}}
	for at := since; at.Before(until); at = at.Add(step) {
		p := timelinePoint{Time: at, Added: new(big.Int), Removed: new(big.Int)}
		seen := []int64{value}
		for ; len(events) > 0 && events[0].TimeMs < min(at.Add(step).UnixMilli(), until.UnixMilli()); events = events[1:] {
			e := events[0]
			if e.Type == "increase" || e.Type == "decrease" {
				change := new(big.Int).Sub(big.NewInt(e.Value), big.NewInt(value))
				if change.Sign() > 0 {
					p.Added.Add(p.Added, change)
				} else {
					p.Removed.Sub(p.Removed, change)
				}
			}
			if value = e.Value; len(events) == 1 || events[1].Revision != e.Revision {
				seen = append(seen, value)
			}
		}
		p.Value, p.High = value, slices.Max(seen)
		if line.Points = append(line.Points, p); line.Peak == nil || p.High > *line.Peak {
			line.Peak = new(p.High)
		}
	}
	return line
}
