package workload

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"tally/jepsen-lite/history"
)

// watcher watches one or several groups for the whole run. When its connection ends, and also at
// random times, it continues on another node from its last position. Its messages over all
// connections must be one sequence without gaps.
type watcher struct {
	suite    *Suite
	name     string
	user     string // "" for a service
	form     history.Form
	watch    []history.Part
	prefix   string     // replaces watch for a prefix watch
	copy     *groupCopy // local copy of the groups with the prefix
	random   *rand.Rand
	http     *http.Client
	position string // "" before the first message
	began    bool   // a message was recorded
	tooOld   bool   // the events after position are gone, so the groups must be listed again
	reopen   string // path of the last stream, if the next one resumes with Last-Event-ID

	consumer  bool          // see consumer.go
	awayMax   time.Duration // longest pause of a consumer
	forgotten bool          // the node of this visit no longer has the position in memory
}

const (
	// pollWait is how long a long poll waits for events.
	pollWait = time.Second
	// streamMax is the longest time on one stream.
	streamMax = 8 * time.Second
	// napMax is the longest pause between two connections. At a high rate, nodes discard events
	// during such a pause, so the watcher needs a reset.
	napMax = 4 * time.Second
)

// newWatchers returns watchers of every form. Some watch only some keys.
func newWatchers(s *Suite) []*watcher {
	groups := watchedGroups()
	for _, group := range groups {
		s.groups.keep(group)
	}
	whole := func(names ...string) []history.Part {
		parts := make([]history.Part, len(names))
		for i, name := range names {
			parts[i] = history.Part{Kind: history.Read, Group: name}
		}
		return parts
	}
	keys := func(group string, keys ...string) []history.Part {
		return []history.Part{{Kind: history.Read, Group: group, Keys: keys}}
	}
	var watchers []*watcher
	add := func(form history.Form, watch []history.Part) {
		w := s.newWatcher(fmt.Sprintf("%s-%d", form, len(watchers)+1), form, len(watchers))
		if s.config.Audience && !form.Prefix() && len(watchers)%3 != 2 { // every third stays a service
			w.user = w.name
		}
		w.watch, watchers = watch, append(watchers, w)
	}
	for _, group := range groups {
		add(history.Poll, whole(group))
		add(history.Stream, whole(group))
		add(history.Poll, keys(group, "k1"))
		add(history.Stream, keys(group, "k0", "all"))
	}
	for range 2 {
		add(history.GroupPoll, whole(groups...))
		add(history.GroupStream, whole(groups...))
	}
	for _, form := range []history.Form{history.PrefixPoll, history.PrefixStream, history.PrefixStream} {
		add(form, nil)
		watchers[len(watchers)-1].prefix = watchedPrefix
	}
	return watchers
}

func (s *Suite) newWatcher(name string, form history.Form, number int) *watcher {
	return &watcher{
		suite:  s,
		name:   name,
		form:   form,
		random: rand.New(rand.NewPCG(s.config.Seed, 1<<63|uint64(number))),
		http:   &http.Client{Transport: s.newTransport()},
	}
}

// run watches until ctx ends.
func (w *watcher) run(ctx context.Context) {
	defer w.http.CloseIdleConnections()
	for ctx.Err() == nil && w.suite.config.Recorder.Err() == nil {
		nodes := w.suite.config.Nodes()
		if len(nodes) == 0 {
			sleep(ctx, nodesInterval)
			continue
		}
		node := nodes[w.random.IntN(len(nodes))]
		if err := w.visit(ctx, node); err != nil {
			sleep(ctx, failurePause)
		} else if w.consumer {
			sleep(ctx, time.Duration(w.random.Int64N(int64(w.awayMax))))
		}
		if w.random.IntN(8) == 0 {
			sleep(ctx, time.Duration(w.random.Int64N(int64(napMax))))
		}
	}
}

// visit watches on one node for a while. It returns an error if the node does not serve.
func (w *watcher) visit(ctx context.Context, node Node) error {
	w.checkMemory(ctx, node)
	if w.form.Streams() {
		ctx, cancel := context.WithTimeout(ctx, time.Duration(w.random.Int64N(int64(streamMax))))
		defer cancel()
		return w.stream(ctx, node)
	}
	for range 1 + w.random.IntN(8) {
		if _, err := w.poll(ctx, node, pollWait); err != nil {
			return err
		}
	}
	return nil
}

// path returns the path and query for the current position.
func (w *watcher) path() string {
	query := url.Values{}
	if w.form.Prefix() {
		return "/v1/watch?" + url.Values{"prefix": {w.prefix}, "cursor": {w.position}, "once": {strconv.FormatBool(w.consumer)}}.Encode()
	}
	if !w.form.Several() {
		if w.position != "" {
			query.Set("after", w.position)
		}
		query["key"] = w.watch[0].Keys
		return groupPath(w.watch[0].Group) + "/watch?" + query.Encode()
	}
	for _, part := range w.watch {
		query.Add("group", part.Group)
	}
	if w.position != "" {
		query.Set("cursor", w.position)
	}
	return "/v1/watch?" + query.Encode()
}

// watchMessage is a reply to a long poll, or the data of a stream's message.
type watchMessage struct {
	Cursor string       `json:"cursor"`
	Events []watchEvent `json:"events"`
}

type watchEvent struct {
	history.Event
	Counters map[string]int64 `json:"counters"`
}

// A prefix watcher records its copy once every copyShare messages on average.
const copyShare = 16

// record records a message and moves the watcher to its position. after is the position where the
// connection started.
func (w *watcher) record(node Node, form history.Form, after string, t *watchMessage, final bool) {
	m := history.Message{Watcher: w.name, Node: node.ID, Form: form, After: after, Position: t.Cursor, Final: final}
	if !w.began {
		m.Watch = w.watch
	}
	for _, e := range t.Events {
		for key, value := range e.Counters {
			e.Event.Counters = append(e.Event.Counters, history.Counter{Key: key, Value: value})
		}
		history.SortCounters(e.Event.Counters)
		m.Events = append(m.Events, e.Event)
	}
	if w.copy != nil {
		w.copy.apply(m.Events)
		position, _ := history.RevisionOf(m.Position) // the checker reports an invalid one
		if position >= w.copy.complete && (final || w.random.IntN(copyShare) == 0) {
			m.Copy = w.copy.content()
		}
	}
	w.send(m)
	w.began, w.position = true, m.Position
}

// send adds a message to the history.
func (w *watcher) send(m history.Message) {
	m.OnceIDs = w.consumer
	m.Consumer = w.consumer
	m.Forgotten, w.forgotten = w.forgotten && m.After != "", false
	w.suite.config.Recorder.Message(m)
}

// poll sends one long poll. final means that it did not wait, and that nothing is left to receive.
func (w *watcher) poll(ctx context.Context, node Node, wait time.Duration) (final bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, wait+w.suite.config.Timeout)
	defer cancel()
	if err := w.beginCopy(ctx, node); err != nil {
		return false, err
	}
	after := w.position
	response, err := w.get(ctx, node, w.path()+"&wait="+wait.String(), "application/json")
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return false, err
	}
	form := history.Poll
	switch {
	case w.form.Several():
		form = history.GroupPoll
	case w.form.Prefix():
		form = history.PrefixPoll
	}
	t, err := w.read(node, form, body)
	if err != nil {
		return false, err
	}
	// A reply from the history can be empty although more follows. Its cursor then advances.
	final = wait == 0 && len(t.Events) == 0 && (!w.form.Prefix() || t.Cursor == after)
	w.record(node, form, after, t, final)
	return final, nil
}

// read decodes a complete message, or records that it is malformed.
func (w *watcher) read(node Node, form history.Form, data []byte) (*watchMessage, error) {
	var t watchMessage
	err := json.Unmarshal(data, &t)
	if err == nil && t.Cursor == "" {
		err = errors.New("there is no cursor")
	}
	if err != nil {
		return nil, w.recordMalformed(node, form, fmt.Errorf("%w: %s", err, data))
	}
	return &t, nil
}

// recordMalformed records a malformed message and returns the error.
func (w *watcher) recordMalformed(node Node, form history.Form, err error) error {
	w.send(history.Message{Watcher: w.name, Node: node.ID, Form: form, Malformed: err.Error()})
	return err
}

// get sends a request for a watch and returns the response if its status is 200.
func (w *watcher) get(ctx context.Context, node Node, path, accept string) (*http.Response, error) {
	return w.getWith(ctx, node, path, http.Header{"Accept": {accept}})
}

// openStream opens a stream at the current position. Every second stream does that as browsers do:
// it repeats the URL of the last one, whose outdated position Last-Event-ID must override.
func (w *watcher) openStream(ctx context.Context, node Node) (*http.Response, error) {
	const accept = "text/event-stream"
	if path := w.reopen; path != "" && w.position != "" {
		w.reopen = ""
		return w.getWith(ctx, node, path, http.Header{"Accept": {accept}, "Last-Event-Id": {w.position}})
	}
	w.reopen = w.path()
	return w.get(ctx, node, w.reopen, accept)
}

func (w *watcher) getWith(ctx context.Context, node Node, path string, header http.Header) (*http.Response, error) {
	request, err := newRawRequest(ctx, http.MethodGet, node.URL, path, nil)
	if err != nil {
		return nil, err
	}
	request.Header = header
	if w.user != "" {
		request.Header.Set("X-Tally-User", w.user)
	}
	response, err := w.http.Do(request)
	if err != nil {
		return nil, err
	}
	if w.tooOld = response.StatusCode == http.StatusGone; w.tooOld && w.consumer {
		w.recordGap(node, response)
	}
	if response.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("%s answers %s", node.ID, response.Status), response.Body.Close())
	}
	return response, nil
}

// stream reads one stream until it or ctx ends.
func (w *watcher) stream(ctx context.Context, node Node) error {
	if err := w.beginCopy(ctx, node); err != nil {
		return err
	}
	after := w.position
	response, err := w.openStream(ctx, node)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewReader(response.Body)
	var data, id string
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return nil // an incomplete message is ignored
		}
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch {
		case field == "data":
			data = value
		case field == "id":
			id = value
		case line == "\n" && data != "":
			t, err := w.read(node, w.form, []byte(data))
			if err != nil {
				return err
			}
			if id != t.Cursor {
				return w.recordMalformed(node, w.form, fmt.Errorf("the message %q is of %q", id, t.Cursor))
			}
			w.record(node, w.form, after, t, false)
			after, data, id = "", "", ""
		}
	}
}
