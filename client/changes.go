package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"tally/counter"
)

// ChangePage has the next changes of the groups with a prefix.
type ChangePage struct {
	// Events are in the order of the log. A page has all events of a revision, or its rest after a
	// cursor inside it. A page without events only advances the cursor.
	Events []Event
	// Cursor is the position after the page, for [From]. Store it even if there are no events: an old
	// cursor expires with the history. It is "" while the initial state is incomplete.
	Cursor string
}

// Changes yields every change of the groups whose IDs start with prefix, once and in order. It is for
// consumers that store their position, such as a copy in a database. The caller needs the permission
// to list groups. It starts:
//
//   - with [From], after the cursor of a page or an event, unless the cursor is "";
//   - otherwise with [Since], at a time;
//   - with [FromNow], at the next change, and with [After](0) at the first change of the cluster;
//   - otherwise with the state of all groups, as [Client.WatchPrefix] does. The first page with a
//     cursor completes the state, and no reset follows it.
//
// Every later event has a cursor too. A cursor inside a revision counts events, so use it only with
// the same prefix, and the same choice of [Confirms] and [OnceIDs].
//
// Changes continues on another node if one fails, or lacks the changes after the cursor. It waits while
// a node says that a member may have them; see [WhenStalled]. If they are gone, or the cluster has lost
// changes before the cursor, it ends with counter.PositionTooOld. It never skips a change. It also
// ends when ctx ends, or after a permanent refusal.
func (c *Client) Changes(ctx context.Context, prefix string, options ...WatchOption) iter.Seq2[ChangePage, error] {
	var o watchOptions
	for _, option := range options {
		option(&o)
	}
	return func(yield func(ChangePage, error) bool) {
		f := &changeFeed{client: c, prefix: prefix, options: o}
		if err := f.run(ctx, func(p ChangePage) bool { return yield(p, nil) }); err != errStopped {
			yield(ChangePage{}, err)
		}
	}
}

// changeFeed reads the changes of a prefix with long polls. Unlike a stream, they leave the consumer
// any time for a page.
type changeFeed struct {
	client  *Client
	prefix  string
	options watchOptions

	position string      // the nodes' cursor, "" before the first reply
	skip     int         // events of the revision after position that the consumer already has
	node     *endpoint   // answered last
	header   http.Header // of the next poll
}

// A poll waits for changesWait, less a random part of changesJitter, so that polls that began together
// do not end together.
const (
	changesWait   = 5 * time.Second
	changesJitter = 300 * time.Millisecond
)

func (f *changeFeed) run(ctx context.Context, receive func(ChangePage) bool) error {
	if err := f.start(ctx, receive); err != nil {
		return err
	}
	for {
		events, position, err := f.poll(ctx)
		if err != nil {
			return err
		}
		if position == f.position {
			continue
		}
		if err := f.checkRest(events, position); err != nil {
			return err
		}
		setCursors(events, position)
		for first := revisionOf(f.position) + 1; f.skip > 0 && len(events) > 0 && events[0].Revision == first; f.skip-- {
			events = events[1:]
		}
		if revisionOf(position) > revisionOf(f.position) {
			f.skip = 0
		}
		f.position = position
		if f.skip > 0 {
			continue
		}
		if err := f.deliver(ctx, events, receive); err != nil {
			return err
		}
	}
}

// deliver passes the events of a response to receive, page by page.
func (f *changeFeed) deliver(ctx context.Context, events []Event, receive func(ChangePage) bool) error {
	for _, page := range splitPages(events, f.position) {
		if !receive(page) {
			return errStopped
		}
		if err := f.client.open(); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("client: %w", err)
		}
	}
	return nil
}

// checkRest returns an error if the cursor is inside a revision that the cluster has lost. Nodes cannot
// know that, because they get only the position before the revision.
func (f *changeFeed) checkRest(events []Event, position string) error {
	before := revisionOf(f.position)
	if f.skip == 0 || revisionOf(position) <= before || tagOf(position) == tagOf(f.position) || len(events) > 0 && events[0].Revision == before+1 {
		return nil
	}
	return fmt.Errorf("client: %w", counter.Errorf(counter.PositionTooOld, "the cursor is inside revision %d, which was lost when the cluster was recovered, "+
		"restored or rolled back; list the groups again, or accept the loss and watch with cursor=%d", before+1, before).WithParam("cursor"))
}

// tagOf returns what follows the revision in a position.
func tagOf(position string) string { return strings.TrimLeft(position, "0123456789") }

// start sets the first position. If the options name no start, it delivers the state.
func (f *changeFeed) start(ctx context.Context, receive func(ChangePage) bool) (err error) {
	switch given := f.options.position; {
	case given != "" && given != "now":
		f.position, f.skip, err = splitCursor(given)
		return err
	case given == "now" || !f.options.since.IsZero():
		return nil
	}
	state := &prefixWatch{client: f.client, prefix: f.prefix, optional: f.options.optional, stall: stall{report: f.options.stalled}}
	for {
		f.position, err = state.copy(ctx, func(events []Event) bool {
			return len(events) == 0 || receive(ChangePage{Events: events, Cursor: events[len(events)-1].Cursor})
		})
		if !errors.Is(err, counter.PositionTooOld) { // the consumer has no cursor yet, so it loses nothing
			return err
		}
	}
}

// skipSeparator separates the nodes' cursor from a number of events after it.
const skipSeparator = "+"

// splitCursor splits a cursor such as "702-f14d64e6+2".
func splitCursor(cursor string) (position string, skip int, err error) {
	position, count, inside := strings.Cut(cursor, skipSeparator)
	revision, _, _ := strings.Cut(position, "-")
	if _, err = strconv.ParseUint(revision, 10, 64); err == nil && inside {
		skip, err = strconv.Atoi(count)
	}
	if err != nil || skip < 0 {
		return "", 0, invalid(counter.Errorf(counter.InvalidRequest, "%.80q is not a cursor; pass the cursor of a page or an event unchanged", cursor).WithParam("cursor"))
	}
	return position, skip, nil
}

// setCursors gives each event of a reply a cursor. Nodes resume only between revisions. So a cursor
// inside a revision is the position before it, with the number of events to skip.
func setCursors(events []Event, position string) {
	cluster := tagOf(position)
	count := 0
	for i := range events {
		e := &events[i]
		if count++; i+1 < len(events) && events[i+1].Revision == e.Revision {
			e.Cursor = formatRevision(e.Revision-1) + cluster + skipSeparator + strconv.Itoa(count)
		} else {
			e.Cursor, count = formatRevision(e.Revision)+cluster, 0
		}
	}
}

// poll returns the next events and the position after them. It asks the nodes in rounds.
//
// One node's PositionTooOld proves no gap: the client may not know all members yet, another node may
// be restarting, and nodes fill their history in the background. So only a round that begins a
// timeout after the first such refusal reports it.
func (f *changeFeed) poll(ctx context.Context) (events []Event, position string, _ error) {
	r, began := f.request(), time.Now()
	r.decode = func(r *reply) (err error) {
		events, position, err = decodePoll(r.body)
		return err
	}
	var giveUp time.Time
	waiting := stall{report: f.options.stalled}
	for rounds := 0; ; rounds++ {
		if err := f.client.open(); err != nil {
			return nil, "", err
		}
		last := !giveUp.IsZero() && !time.Now().Before(giveUp)
		wait, err := f.round(ctx, r)
		switch gap := errors.Is(err, counter.PositionTooOld); {
		case err == nil:
			f.header = f.client.nextPollHeader(len(events), time.Since(began))
			return events, position, nil
		case isLost(err):
			return nil, "", fmt.Errorf("client: %w", err)
		case gap && giveUp.IsZero():
			giveUp = time.Now().Add(f.client.config.timeout)
			f.client.prober.refresh(refreshAfterFailure)
		case gap && last, !gap && !errors.Is(err, ErrUnreachable):
			return nil, "", fmt.Errorf("client: %w", err)
		case !gap:
			waiting.failed(err, f.client.config.timeout)
		}
		if !sleep(ctx, max(wait, backoff(rounds, backoffMin, backoffMax))) {
			return nil, "", fmt.Errorf("client: %w", ctx.Err())
		}
	}
}

// isLost reports whether a node has found that its cluster's log does not have the cursor. The client
// must not ask again: if the cursor names no epoch, the log may pass its revision meanwhile.
func isLost(err error) bool {
	refusal, ok := errors.AsType[*counter.Error](err)
	return ok && refusal.Code == counter.PositionTooOld && refusal.Param == "cursor"
}

// round sends r to one node after the other until one answers it. Otherwise it returns a permanent
// refusal or ErrUnreachable, and the longest Retry-After.
func (f *changeFeed) round(ctx context.Context, r *request) (wait time.Duration, _ error) {
	var gap *counter.Error
	var reason error // why a node does not serve the poll now
	mayHave := false
	silent := 0
	for _, to := range f.client.endpoints.startingAt(f.node) {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		if gap == nil && !f.client.mayCall(ctx, to) { // any member may fill a gap
			reason = cmp.Or(reason, fmt.Errorf("%s is not a configured endpoint", to.url))
			silent++
			continue
		}
		poll, cancel := f.client.whileUsable(ctx, to)
		failed := f.client.attempt(poll, to, r)
		cancel()
		r.header = nil // a retry asks for a small page, because the link may have become slow
		f.client.note(ctx, to, failed)
		switch {
		case failed == nil:
			f.node = to
			return 0, nil
		case failed.refusal == nil:
			reason = cmp.Or(reason, failed.err)
			silent++
		case failed.refusal.Code == counter.PositionTooOld && !isLost(failed.refusal):
			gap = failed.refusal
		case failed.refusal.Code == counter.RateLimited: // other nodes would refuse too
			return failed.refusal.RetryAfter, fmt.Errorf("%w: %v", ErrUnreachable, failed.refusal)
		case isTemporary(failed.refusal.Code):
			wait, reason = max(wait, failed.refusal.RetryAfter), failed.refusal
			mayHave = mayHave || failed.refusal.Code == counter.Overloaded
			silent++
		default:
			return 0, failed.refusal
		}
	}
	switch {
	case gap == nil || mayHave:
		return wait, fmt.Errorf("%w: %v", ErrUnreachable, reason)
	case silent > 0:
		return wait, fmt.Errorf("%w; %d of the nodes are unavailable, and may still have the changes", gap, silent)
	}
	return wait, gap
}

// request returns the next poll. Without a position it does not wait, so that the consumer gets a
// cursor at once.
func (f *changeFeed) request() *request {
	r := &request{method: http.MethodGet, header: f.header}
	query := url.Values{"prefix": {f.prefix}}
	switch {
	case f.position != "":
		query.Set("cursor", f.position)
		r.wait = changesWait - rand.N(changesJitter).Truncate(time.Millisecond)
	case !f.options.since.IsZero():
		query.Set("since", f.options.since.UTC().Format(time.RFC3339Nano))
	}
	f.options.optional.addTo(query)
	query.Set("wait", r.wait.String())
	r.path = "/v1/watch?" + query.Encode()
	return r
}
