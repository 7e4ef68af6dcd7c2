package httpapi

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"tally/counter"
	"tally/identity"
	"tally/watch"
)

// The routes that wait for events. Each answers with a long poll, or with a stream
// if the client sends "Accept: text/event-stream". Here a request is checked and
// its watch is started; watchreply.go sends the reply.

func (c *call) watchGroup() *counter.Error {
	if err := c.handler.CheckGroup(c.group); err != nil {
		return err.WithParam("group")
	}
	after := c.query.after
	if id := c.lastEventID(); id != "" {
		position, err := parsePosition(id)
		if err != nil {
			return err.WithParam("Last-Event-ID")
		}
		after = &position
	}
	selection := watch.Selection{Group: c.group, Keys: c.query.keys, Reset: after == nil}
	if after == nil {
		after = new(position)
	}
	cluster := c.handler.clusterTag()
	return c.watch(&oneGroup{group: c.group, cluster: cluster}, cluster, *after, selection)
}

func (c *call) watchGroups() *counter.Error {
	if c.query.prefix != nil {
		return c.watchPrefix(*c.query.prefix)
	}
	selections := make([]watch.Selection, len(c.query.groups))
	for i, group := range c.query.groups {
		selections[i].Group = group
	}
	return c.watchMany("group", selections, c.query.cursor)
}

func (c *call) watchGroupsByBody() *counter.Error {
	selections, cursor, err := c.body.watchBody()
	if err != nil {
		return err
	}
	return c.watchMany("groups", selections, cursor)
}

// watchPrefix watches all groups whose IDs begin with prefix. Without a cursor it
// starts with the next event.
func (c *call) watchPrefix(prefix string) *counter.Error {
	if len(c.query.groups) > 0 {
		return counter.Errorf(counter.InvalidRequest, "both a prefix and groups are named; send two requests").WithParam("prefix")
	}
	after, cursor, param := position{revision: watch.Now}, c.query.cursor, "cursor"
	if id := c.lastEventID(); id != "" {
		cursor, param = &id, "Last-Event-ID"
	}
	if cursor != nil {
		var err *counter.Error
		if after, err = parsePosition(*cursor); err != nil {
			return err.WithParam(param)
		}
	}
	cluster := c.handler.clusterTag()
	return c.watch(prefixFormat{cluster: cluster}, cluster, after, watch.Selection{Group: prefix, Prefix: true})
}

// watchMany watches several groups, from a cursor if there is one. param names the request
// parameter that listed the groups, for errors.
func (c *call) watchMany(param string, selections []watch.Selection, cursor *string) *counter.Error {
	if len(selections) == 0 {
		return counter.Errorf(counter.InvalidRequest, "no group is named; name those to watch in %q", param).WithParam(param)
	}
	for i := range selections {
		if err := c.handler.CheckGroup(selections[i].Group); err != nil {
			err.Operation = new(i)
			return err.WithParam(param)
		}
	}
	param = "cursor"
	if id := c.lastEventID(); id != "" {
		cursor, param = &id, "Last-Event-ID"
	}
	cluster := c.handler.clusterTag()
	revision, err := resume(selections, cursor, cluster)
	if err != nil {
		return err.WithParam(param)
	}
	return c.watch(&manyGroups{checks: newChecks(selections, cluster)}, cluster, position{revision: revision}, selections...)
}

// watch starts a watch and leaves the reply to a watchReply, which outlives the call. cluster is
// the tag in the cursors of format.
func (c *call) watch(format watchFormat, cluster clusterTag, after position, selections ...watch.Selection) *counter.Error {
	for i := range selections {
		if err := c.checkWatch(&selections[i]); err != nil {
			if _, many := format.(*manyGroups); many {
				err.Operation = new(i) // the client can continue with the other groups
			}
			return err
		}
	}
	header := c.w.Header()
	header.Add("Vary", "Accept")
	header.Add("Vary", "Prefer")
	stream := c.wantsStream()
	wait, err := c.waitingTime(stream)
	if err != nil {
		return err
	}
	if c.r.Method == http.MethodHead {
		setWatchHeader(header, stream)
		return c.reply(http.StatusOK, nil)
	}
	if after.cluster != 0 && cluster == 0 {
		return clusterUnknown()
	}
	// Check the user's limit before isOfAnotherCluster, which can wait for the leader. Otherwise
	// watches over the limit would keep connections busy.
	taken := watcherShare(selections)
	if !c.handler.watchers.Take(c.caller, taken) {
		return counter.Errorf(counter.TooManyWatchers, "a user may watch %d groups on one node (--user-watchers-max); end other watches, or try another node", c.handler.config.UserWatchersMax)
	}
	if c.isOfAnotherCluster(after, selections[0].Group) {
		if selections[0].Prefix {
			c.handler.watchers.Release(c.caller, taken)
			return counter.Errorf(counter.PositionTooOld, "the position is of another cluster; list the groups again, and watch from the new position")
		}
		for i := range selections {
			selections[i].Reset = true
		}
		after = position{}
	}
	// Charge the call limit before starting the watch, so that a refusal is cheap.
	counted := wait == 0 && !stream || slices.ContainsFunc(selections, func(s watch.Selection) bool { return s.Reset })
	if counted {
		if err := c.admitStaleRead(selections[0].Group); err != nil {
			c.handler.watchers.Release(c.caller, taken)
			return err
		}
	}
	ctx, cancel := c.context()
	defer cancel()
	watcher, failure := c.handler.config.Hub.Watch(ctx, after.revision, selections...)
	if failure != nil {
		c.handler.watchers.Release(c.caller, taken)
		return c.asError(failure)
	}
	w := &watchReply{
		handler: c.handler, w: c.w, gone: c.r.Context().Done(), expires: c.principal.Expires,
		credentials: c.r.Header, keyChanges: c.keyChanges, cluster: cluster,
		caller: c.caller, taken: taken, watcher: watcher, format: format, quoted: c.query.quoted, stream: stream, pacer: c.pacer(stream),
	}
	w.wait = w.untilExpiry(wait)
	if err := c.beginWatch(w, selections[0].Group, counted); err != nil {
		w.close()
		return err
	}
	c.watchReply, c.status = w, http.StatusOK
	return nil
}

// beginWatch fetches the first batch of w. A reset or a backlog counts as a stale read, unless the
// watch is counted already. Where possible, the call limit is checked before events are read.
func (c *call) beginWatch(w *watchReply, group string, counted bool) *counter.Error {
	if !counted && w.watcher.Behind() {
		if err := c.admitStaleRead(group); err != nil {
			return err
		}
		counted = true
	}
	if failure := w.pollFirst(); failure != nil {
		return c.asError(failure)
	}
	if !counted && (w.batch.More || hasReset(w.batch.Changes)) {
		return c.admitStaleRead(group)
	}
	return nil
}

// keyBytesPerGroup is the total key length that counts as one extra group in watcherShare.
const keyBytesPerGroup = 2 << 10

// watcherShare returns a watch's cost towards UserWatchersMax: one per group, plus one per
// keyBytesPerGroup of keys. Keys count because they stay in memory until the watch ends.
func watcherShare(selections []watch.Selection) int64 {
	keys := 0
	for i := range selections {
		for _, key := range selections[i].Keys {
			keys += len(key)
		}
	}
	return int64(len(selections) + keys/keyBytesPerGroup)
}

// checkWatch returns an error unless the caller may watch the selection. A watch of a prefix
// also needs the permission to list groups, because it shows their IDs.
func (c *call) checkWatch(s *watch.Selection) *counter.Error {
	if !s.Prefix {
		return c.principal.CheckGroup(identity.Watch, s.Group)
	}
	return c.checkPrefix(s.Group, identity.List, identity.Watch)
}

func hasReset(changes []watch.Change) bool {
	return slices.ContainsFunc(changes, func(change watch.Change) bool { return change.Reset != nil })
}

// admitStaleRead charges the caller one stale read for a watch that replies immediately. Otherwise
// callers could evade the limit on stale reads with watches. The backend enforces the limit, so
// admitStaleRead performs an actual read.
//
// The read also fails if the node has applied nothing, so callers without a limit need it too.
// Otherwise they would get a reset without counters.
func (c *call) admitStaleRead(group string) *counter.Error {
	reading, err := c.handler.config.Backend.Read(c.r.Context(), c.caller, group, nil, true)
	if err != nil {
		return c.asError(err)
	}
	c.setQuota(reading.Quota)
	return nil
}

// neverReachedTimeout is how long a node waits for the cluster's current revision.
const neverReachedTimeout = time.Second

// neverReached reports whether revision is ahead of the cluster's current revision. Such a revision
// must come from another cluster, and its watch would get no events until this cluster caught up.
// If the current revision cannot be read, neverReached returns false.
func (c *call) neverReached(revision uint64, group string) bool {
	if revision <= c.handler.config.Hub.Published() {
		return false
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), neverReachedTimeout)
	defer cancel()
	// A linearizable read sees every revision that any node has already reported to a client.
	reading, err := c.handler.config.Backend.Read(ctx, counter.Caller{}, group, nil, false)
	return err == nil && reading.Revision < revision
}

// Limits of the time that a long poll waits.
const (
	waitDefault = 30 * time.Second
	waitMax     = 5 * time.Minute
	// A random extra of up to 1/waitJitter is added to each wait, as in Consul's blocking queries,
	// so that polls that began together do not end together.
	waitJitter = 16
)

// waitingTime returns how long a long poll waits for an event.
func (c *call) waitingTime(stream bool) (time.Duration, *counter.Error) {
	if c.query.wait != nil && stream {
		return 0, counter.Errorf(counter.InvalidRequest, "a stream does not end after a time; leave wait out").WithParam("wait")
	}
	wait := waitDefault
	if c.query.wait != nil {
		wait = *c.query.wait
	} else if preferred, ok := preferredWait(c.r.Header["Prefer"]); ok && !stream {
		wait = preferred
		c.w.Header()["Preference-Applied"] = []string{"wait=" + strconv.FormatInt(int64(wait/time.Second), 10)}
	}
	return wait + jitter(wait/waitJitter), nil
}

// jitter returns a random time below d.
func jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return rand.N(d)
}

func (c *call) wantsStream() bool { return prefers(c.r.Header, "text/event-stream") }

// lastEventID returns the position or cursor from which a stream resumes. It
// overrides the URL, because browsers reconnect to the URL of the first request.
func (c *call) lastEventID() string {
	if !c.wantsStream() {
		return ""
	}
	return c.r.Header.Get("Last-Event-ID")
}

// pacer returns a new pacer for a stream, or the connection's pacer for a long poll.
func (c *call) pacer(stream bool) *pacer {
	if one := connectionOf(c.r); one != nil && !stream {
		return &one.pacer
	}
	return new(pacer)
}
