package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"tally/jepsen-lite/history"
)

// A consumer is a watcher of a prefix on nodes that keep a history. It stays away for longer than
// their memory lasts, builds its copy from deltas, and records every gap.

// addConsumers adds a consumer that returns after about one fault, and one that misses several.
func (s *Suite) addConsumers() {
	for i, form := range []history.Form{history.PrefixStream, history.PrefixPoll} {
		w := s.newConsumer(fmt.Sprint("consumer-", i+1), form, watchedPrefix)
		w.awayMax = []time.Duration{4 * time.Second, 25 * time.Second}[i]
		s.watchers = append(s.watchers, w)
	}
}

func (s *Suite) newConsumer(name string, form history.Form, prefix string) *watcher {
	w := s.newWatcher(name, form, len(s.watchers))
	w.prefix, w.consumer = prefix, true
	return w
}

// checkMemory asks whether the node still has a consumer's position in memory. A watch of a group
// never reads the history, so it begins with a reset if not.
func (w *watcher) checkMemory(ctx context.Context, node Node) {
	if w.forgotten = false; !w.consumer || w.position == "" || w.tooOld {
		return
	}
	var reply watchMessage
	err := w.getJSON(ctx, node, groupPath(watchedGroups()[0])+"/watch?wait=0s&after="+url.QueryEscape(w.position), &reply)
	w.forgotten = err == nil && len(reply.Events) > 0 && reply.Events[0].Type == "reset"
}

// recordGap records the refusal of a consumer's position.
func (w *watcher) recordGap(node Node, response *http.Response) {
	var problem struct {
		Detail string `json:"detail"`
	}
	body, _ := io.ReadAll(response.Body) // the status alone is the refusal
	_ = json.Unmarshal(body, &problem)
	w.send(history.Message{Watcher: w.name, Node: node.ID, Form: w.form, Position: w.position, Gap: response.Status + ": " + problem.Detail})
}

// beginAtStart moves a consumer to the first revision of the node's cluster. It returns the node's
// current revision.
func (w *watcher) beginAtStart(ctx context.Context, node Node) (uint64, error) {
	var now watchMessage
	for {
		err := w.getJSON(ctx, node, "/v1/watch?wait=0s&prefix="+url.QueryEscape(w.prefix), &now)
		if err == nil {
			break
		}
		if sleep(ctx, failurePause); ctx.Err() != nil {
			return 0, fmt.Errorf("%s has no position: %w", node.ID, err)
		}
	}
	revision, err := history.RevisionOf(now.Cursor)
	w.position = strconv.FormatUint(w.suite.clusterStart(revision), 10)
	return revision, err
}

// clusterStart returns the revision with which the cluster of a revision began.
func (s *Suite) clusterStart(revision uint64) uint64 {
	if s.config.ClusterStart == nil {
		return 0
	}
	return s.config.ClusterStart(revision)
}

// readWholeHistory lets a new consumer read all changes of the cluster from one node.
func (s *Suite) readWholeHistory(ctx context.Context, node Node) error {
	w := s.newConsumer("consumer-of-"+node.ID, history.PrefixPoll, watchedPrefix)
	if _, err := w.beginAtStart(ctx, node); err != nil {
		return err
	}
	if w.position == "0" { // a recovered cluster does not begin empty
		w.copy = w.newCopy()
	}
	w.send(history.Message{Watcher: w.name, Node: node.ID, Form: w.form, Prefix: &w.prefix, Position: w.position, Listed: true})
	w.began = true
	return w.drain(ctx, node)
}

// AwaitHistory waits until every node has the whole history of the cluster. An operator does the same
// before replacing a node. It records a gap that no node can fill, and does not wait for that.
func (s *Suite) AwaitHistory(ctx context.Context) error {
	if !s.config.History {
		return nil
	}
	for _, node := range s.config.Nodes() {
		if err := s.newConsumer("operator", history.PrefixPoll, "no-group").scan(ctx, node); err != nil {
			return fmt.Errorf("%s does not have the whole history: %w", node.ID, err)
		}
	}
	return nil
}

// scan polls from the start of the cluster to the current revision, without recording the replies.
func (w *watcher) scan(ctx context.Context, node Node) error {
	defer w.http.CloseIdleConnections()
	end, err := w.beginAtStart(ctx, node)
	if err != nil {
		return err
	}
	for reached := uint64(0); reached < end && !w.tooOld; {
		var reply watchMessage
		err := w.getJSON(ctx, node, w.path()+"&wait=0s", &reply)
		switch {
		case ctx.Err() != nil:
			return errors.Join(err, ctx.Err())
		case err != nil || reply.Cursor == w.position:
			sleep(ctx, failurePause)
		default:
			w.position = reply.Cursor
			reached, _ = history.RevisionOf(reply.Cursor) // other consumers report an invalid one
		}
	}
	return nil
}
