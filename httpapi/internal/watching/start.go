package watching

import (
	"context"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/httpapi/internal/encode"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/events/watch"
	"tally/internal/system/nonblock"
)

// Call is a request to watch. Its methods return a nil Replier for HEAD.
type Call struct {
	Server *Server
	W      http.ResponseWriter
	R      *http.Request
	Caller *service.Caller
	Body   *decode.Body
	Pacer  *Pacer // of the connection
	// Socket is the connection, nil if a stream cannot take it over. A stream that does calls Hijacked
	// when it has closed it.
	Socket   *nonblock.Conn
	Hijacked func()
	// SetBusy says whether the connection is protected from eviction.
	SetBusy func(bool)
	// Pin admits the connection of a socket for its first subscription, until SetBusy(false).
	Pin  func(*service.Caller) *counter.Error
	Gate Gate // only for a socket

	// The parameters of the path and the query.
	Query
	Group          string
	Keys           []string
	Prefix, Cursor *string
	Quoted         bool
}

// WatchGroup watches the group in the path. A cursor overrides after, as it overrides since.
func (c *Call) WatchGroup() (Replier, *counter.Error) {
	after := c.after
	if id, param := c.cursor(c.Cursor); id != nil {
		position, err := parsePosition(*id)
		if err != nil {
			return nil, err.WithParam(param)
		}
		after = &position
	}
	selection := watch.Selection{Group: c.Group, Keys: c.Keys, Reset: after == nil}
	if after == nil {
		after = new(position)
	}
	return c.watch(watchFormat{cluster: c.Server.clusterTag(), group: c.Group}, *after, "", selection)
}

// WatchGroups watches the groups or the prefix in the query.
func (c *Call) WatchGroups() (Replier, *counter.Error) {
	if c.Prefix != nil {
		return c.watchPrefix(*c.Prefix)
	}
	if !c.since.IsZero() {
		return nil, counter.Errorf(counter.InvalidRequest, "only a watch of a prefix can start at a time; send prefix").WithParam("since")
	}
	selections := make([]watch.Selection, len(c.groups))
	for i, group := range c.groups {
		selections[i].Group = group
	}
	return c.watchMany("group", selections, c.Cursor)
}

// WatchGroupsByBody watches the groups in the body.
func (c *Call) WatchGroupsByBody() (Replier, *counter.Error) {
	selections, cursor, err := watchBody(c.Body)
	if err != nil {
		return nil, err
	}
	return c.watchMany("groups", selections, cursor)
}

// watchPrefix watches all groups whose IDs begin with prefix. Without a cursor it
// starts at the time in the query, or else with the next event.
func (c *Call) watchPrefix(prefix string) (Replier, *counter.Error) {
	if len(c.groups) > 0 {
		return nil, counter.Errorf(counter.InvalidRequest, "both a prefix and groups are named; send two requests").WithParam("prefix")
	}
	after := position{revision: watch.Now}
	if cursor, param := c.cursor(c.Cursor); cursor != nil {
		c.since = time.Time{}
		var err *counter.Error
		if after, err = parsePosition(*cursor); err != nil {
			return nil, err.WithParam(param)
		}
	}
	selection := watch.Selection{Group: prefix, Prefix: true, BatchEventsMax: preferredEvents(c.R.Header["Prefer"])}
	return c.watch(watchFormat{cluster: c.Server.clusterTag()}, after, "", selection)
}

// watchMany watches several groups, from a cursor if there is one. param names the request
// parameter that listed the groups, for errors.
func (c *Call) watchMany(param string, selections []watch.Selection, cursor *string) (Replier, *counter.Error) {
	cursor, cursorParam := c.cursor(cursor)
	format, after, err := c.Server.prepareMany(param, selections, cursor, cursorParam)
	if err != nil {
		return nil, err
	}
	return c.watch(format, after, param, selections...)
}

// prepareMany returns the format and the start of a watch of several groups, and marks those that
// begin with a reset.
func (s *Server) prepareMany(param string, selections []watch.Selection, cursor *string, cursorParam string) (format watchFormat, after position, err *counter.Error) {
	if len(selections) == 0 {
		return format, after, counter.Errorf(counter.InvalidRequest, "no group is named; name those to watch in %q", param).WithParam(param)
	}
	cluster := s.clusterTag()
	if after, err = resume(selections, cursor, cluster); err != nil {
		return format, after, err.WithParam(cursorParam)
	}
	return watchFormat{cluster: cluster, checks: new(newChecks(selections, cluster))}, after, nil
}

// watch starts a watch and returns its reply, which outlives the call. param names
// the list of groups, if there is one.
func (c *Call) watch(format watchFormat, after position, param string, selections ...watch.Selection) (Replier, *counter.Error) {
	s, header, credentials := c.Server, c.W.Header(), c.R.Header
	for i := range selections {
		selections[i].Confirms, selections[i].Once = c.Confirms, c.Once
	}
	request := newWatchRequest(format, after, param, selections)
	request.Since, request.Authenticate = c.since, func() (identity.Principal, error) { return s.Authenticate(credentials) }
	if err := s.Service.CheckWatch(c.Caller, &request); err != nil { // also for HEAD
		return nil, err
	}
	header.Add("Vary", "Accept")
	header.Add("Vary", "Prefer")
	stream := c.wantsStream()
	wait, err := c.waitingTime(stream)
	if err != nil {
		return nil, err
	}
	if c.R.Method == http.MethodHead {
		setWatchHeader(header, stream)
		return nil, nil
	}
	if after.cluster != 0 && format.cluster == 0 {
		return nil, clusterUnknown()
	}
	request.Immediate = wait == 0 && !stream
	watcher, err := s.Service.Watch(c.R.Context(), c.Caller, &request)
	if err != nil {
		return nil, err
	}
	source := s.newEvents(c.R.Context(), watcher, format, c.Quoted)
	if !stream && c.Pacer != nil {
		source.pacer = c.Pacer
	}
	err = source.fetchFirst(c.R.Context())
	encode.SetQuota(header, watcher.Quota)
	if err != nil {
		source.close()
		return nil, err
	}
	return c.reply(source, stream, wait), nil
}

func newWatchRequest(format watchFormat, after position, param string, selections []watch.Selection) service.WatchRequest {
	return service.WatchRequest{
		Selections: selections, Param: param, After: after.revision,
		Epoch: uint32(after.cluster), Foreign: after.cluster != 0 && after.cluster != format.cluster,
	}
}

// watchOnSocket is WatchGroupsByBody for a subscription.
func (s *Server) watchOnSocket(ctx context.Context, caller *service.Caller, selections []watch.Selection, cursor *string, quoted bool) (*events, *counter.Error) {
	format, after, err := s.prepareMany("groups", selections, cursor, "cursor")
	if err != nil {
		return nil, err
	}
	watcher, err := s.Service.Watch(ctx, caller, new(newWatchRequest(format, after, "groups", selections)))
	if err != nil {
		return nil, err
	}
	source := s.newEvents(ctx, watcher, format, quoted)
	if err := source.fetchFirst(ctx); err != nil {
		source.close()
		return nil, err
	}
	return source, nil
}

// Limits of the time that a long poll waits.
const (
	waitDefault = 30 * time.Second
	waitMax     = 5 * time.Minute
	// A random extra of up to 1/waitJitter is added to waitDefault, so that polls that began together
	// do not end together. A wait that the client names is exact, because its timeout depends on it.
	waitJitter = 16
)

// waitingTime returns how long a long poll waits for an event.
func (c *Call) waitingTime(stream bool) (time.Duration, *counter.Error) {
	if c.wait != nil && stream {
		return 0, counter.Errorf(counter.InvalidRequest, "a stream does not end after a time; leave wait out").WithParam("wait")
	}
	wait := waitDefault + jitter(waitDefault/waitJitter)
	if c.wait != nil {
		wait = *c.wait
	} else if preferred, ok := preferredWait(c.R.Header["Prefer"]); ok && !stream {
		wait = preferred
		c.W.Header()["Preference-Applied"] = []string{"wait=" + strconv.FormatInt(int64(wait/time.Second), 10)}
	}
	return wait, nil
}

// jitter returns a random time below d.
func jitter(d time.Duration) time.Duration { return rand.N(max(d, 1)) }

func (c *Call) wantsStream() bool { return decode.Prefers(c.R.Header, "text/event-stream") }

// cursor returns the position or cursor from which a watch resumes, and its parameter. The
// Last-Event-ID of a stream overrides the given one, because browsers reconnect to the URL of the
// first request.
func (c *Call) cursor(given *string) (cursor *string, param string) {
	if id := c.R.Header.Get("Last-Event-ID"); id != "" && c.wantsStream() {
		return &id, "Last-Event-ID"
	}
	if id := c.LastEventID; id != "" && c.wantsStream() {
		return &id, "lastEventId"
	}
	return given, "cursor"
}
