package workload

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/jepsen-lite/history"
)

// The query workload changes two groups, which viewers read with queries, streams and long polls.
type queried struct{}

const queriedA, queriedB = "query-a", "query-b"

func (queried) turn(ctx context.Context, c *client) {
	if c.random.IntN(2) == 0 {
		c.one(ctx, contributedChange(c.random, queriedA))
		return
	}
	amount := []history.Counter{{Key: "moved", Value: int64(c.random.IntN(99) - 49)}}
	c.do(ctx, history.Op{Kind: history.Batch, Parts: []history.Part{
		{Kind: history.Decrease, Group: queriedA, Counters: amount}, {Kind: history.Increase, Group: queriedB, Counters: amount},
	}})
}

// queryBody is the query of all viewers, and queryParts is the same for the history. The ranking is
// the one that the workload "contributed" replaces and deletes.
const queryBody = `{"reads":[{"group":"query-a"},{"group":"query-b","keys":["moved"]},{"group":"query-a","user":"ann"},` +
	`{"group":"query-a","contributors":"yes","limit":3},{"group":"query-a","contributors":"gifts","limit":1,"around":"b"},` +
	`{"ranking":"changing","limit":3,"order":"asc"},{"group":"final-0"}]}`

func queryParts() []history.Part {
	return []history.Part{
		{Kind: history.Read, Group: queriedA},
		{Kind: history.Read, Group: queriedB, Keys: []string{"moved"}},
		{Kind: history.Read, Group: queriedA, Contributor: "ann"},
		{Kind: history.Read, Group: queriedA, Keys: []string{"yes"}, Rank: &history.RankQuery{Limit: 3}},
		{Kind: history.Read, Group: queriedA, Keys: []string{"gifts"}, Rank: &history.RankQuery{Limit: 1, Around: "b"}},
		{Kind: history.Read, Group: rankings()[0].name, Rank: &history.RankQuery{Limit: 3, Ascending: true}},
		{Kind: history.Read, Group: finalGroup},
	}
}

// A viewer sends the query to one node after another, in a random form.
type viewer struct {
	suite   *Suite
	name    string
	http    *http.Client
	version string // for long polls

	mu    sync.Mutex
	shown map[int]history.Shown // the newest result of each part
}

const (
	viewers = 4
	// queryPause is the time between two queries of a viewer.
	queryPause = 50 * time.Millisecond
	// finalViewTimeout is how long a stream may take to show the last change, on a busy machine.
	finalViewTimeout = 15 * time.Second
)

func (s *Suite) newViewer(name string) *viewer {
	return &viewer{suite: s, name: name, http: &http.Client{Transport: s.newTransport()}, shown: map[int]history.Shown{}}
}

// run views until ctx ends.
func (v *viewer) run(ctx context.Context, random *rand.Rand) {
	defer v.http.CloseIdleConnections()
	for ; ctx.Err() == nil && v.suite.config.Recorder.Err() == nil; sleep(ctx, failurePause) {
		nodes := v.suite.config.Nodes()
		if len(nodes) == 0 {
			continue
		}
		node, form := pick(random, nodes), random.IntN(3)
		visit, leave := context.WithTimeout(ctx, time.Duration(random.Int64N(int64(streamMax/4))))
		for ; visit.Err() == nil; sleep(visit, queryPause) {
			switch form {
			case 0:
				v.ask(visit, node, "", false)
			case 1:
				v.ask(visit, node, "?wait=1s&version="+v.version, false)
			default:
				v.ask(visit, node, "", true)
			}
		}
		leave()
	}
}

// ask sends the query, and records its reply or all messages of its stream. It returns the last
// one. A request that fails is not recorded, because it shows and changes nothing.
func (v *viewer) ask(ctx context.Context, node Node, parameters string, stream bool) (last history.View) {
	view := history.View{Viewer: v.name, Node: node.ID, Sent: v.suite.config.Recorder.Now(), Live: stream || parameters != ""}
	request, err := newRawRequest(ctx, http.MethodPost, node.URL, "/v1/query"+parameters, strings.NewReader(queryBody))
	if err != nil {
		return last
	}
	if request.Header.Set("Content-Type", "application/json"); stream {
		request.Header.Set("Accept", "text/event-stream")
	}
	response, err := v.http.Do(request)
	if err != nil {
		return last
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		_, _ = io.Copy(io.Discard, response.Body)
		return last
	}
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return last // an incomplete message is ignored
		}
		if data := bytes.TrimPrefix(line, []byte("data: ")); bytes.HasPrefix(data, []byte(`{"`)) {
			last = view
			if err := v.decode(data, &last); err != nil {
				last.Malformed = fmt.Sprintf("%v: %s", err, data)
			}
			v.suite.config.Recorder.View(last)
		}
	}
}

// decode adds the results of a message to the view, and shows them.
func (v *viewer) decode(data []byte, view *history.View) error {
	var message struct {
		Revision uint64
		Version  string
		Results  []json.RawMessage
		Changed  map[int]json.RawMessage
	}
	message.Changed = map[int]json.RawMessage{}
	parts := queryParts()
	if err := json.Unmarshal(data, &message); err != nil {
		return err
	}
	if len(message.Results) != len(parts) && len(message.Changed) == 0 {
		return fmt.Errorf("%d results", len(message.Results))
	}
	maps.Insert(message.Changed, slices.All(message.Results))
	if message.Version == "" { // a long poll gets the values that viewers share
		view.Revision = message.Revision
	} else {
		v.version = message.Version
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, i := range slices.Sorted(maps.Keys(message.Changed)) {
		if i < 0 || i >= len(parts) {
			return fmt.Errorf("a result of part %d", i)
		}
		if bytes.HasPrefix(message.Changed[i], []byte(`{"error":{"type":"urn:tally:error:ranking_not_`)) {
			continue
		}
		var c content
		if err := c.decode(http.StatusOK, message.Changed[i], &history.Op{Kind: history.Read, Parts: parts[i:]}); err != nil {
			return err
		}
		v.shown[i] = history.Shown{Part: parts[i], Revision: c.Revision, Outcome: outcome(&c, &parts[i])}
		view.Results = append(view.Results, v.shown[i])
	}
	return nil
}

// final returns what the viewer shows of finalGroup, nil if nothing.
func (v *viewer) final() []history.Shown {
	v.mu.Lock()
	defer v.mu.Unlock()
	if shown, found := v.shown[len(queryParts())-1]; found {
		return []history.Shown{shown}
	}
	return nil
}

// finalViews checks on each node that the last of several quick changes reaches a stream.
func (s *Suite) finalViews(ctx context.Context, nodes []Node) error {
	ctx, leave := context.WithCancel(ctx)
	var streaming sync.WaitGroup
	defer streaming.Wait()
	defer leave()
	streams := make([]*viewer, len(nodes))
	for i, node := range nodes {
		streams[i] = s.newViewer("final-stream-" + node.ID)
		streaming.Go(func() {
			defer streams[i].http.CloseIdleConnections()
			for ; ctx.Err() == nil; sleep(ctx, failurePause) {
				streams[i].ask(ctx, node, "", true)
			}
		})
		for ; streams[i].final() == nil; sleep(ctx, failurePause) {
			if ctx.Err() != nil {
				return fmt.Errorf("%s serves no live query", node.ID)
			}
		}
	}
	for range 3 {
		if err := s.finalChange(ctx, nodes[0]); err != nil {
			return err
		}
	}
	var waiting errgroup.Group
	for i, node := range nodes {
		waiting.Go(func() error { return s.finalView(ctx, node, streams[i]) })
	}
	return waiting.Wait()
}

// finalView records what a stream shows as soon as it agrees with a query, or when the time is over.
func (s *Suite) finalView(ctx context.Context, node Node, stream *viewer) error {
	reader := s.newViewer("final-query-" + node.ID)
	defer reader.http.CloseIdleConnections()
	var read history.View
	for ; read.Revision == 0 || reader.final() == nil; sleep(ctx, failurePause) {
		if read = reader.ask(ctx, node, "", false); ctx.Err() != nil {
			return fmt.Errorf("%s serves no query", node.ID)
		}
	}
	for deadline := time.Now().Add(finalViewTimeout); time.Now().Before(deadline) && !stream.final()[0].Outcome.Equal(reader.final()[0].Outcome); {
		if sleep(ctx, failurePause); ctx.Err() != nil {
			return fmt.Errorf("the stream of %s has not shown the last change in time", node.ID)
		}
	}
	s.config.Recorder.View(history.View{Viewer: stream.name, Node: node.ID, Revision: read.Revision, Results: stream.final(), Live: true, Final: true})
	return nil
}
