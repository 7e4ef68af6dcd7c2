package redisapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	// masterInterval is how often a node looks for a new master, once a client has subscribed.
	masterInterval = 50 * time.Millisecond
	// masterDownAfter is how long a node must be without a master before it reports that. An election
	// takes less, and a report would make node-redis pause for a second.
	masterDownAfter = 2 * time.Second

	subscriptionsMax = 32
	channelBytesMax  = 64
)

// The channels with events. go-redis and ioredis follow the first, and node-redis the other two.
const (
	channelSwitch  = "+switch-master"
	channelReplica = "+slave"
	channelDown    = "+sdown"
)

type event struct{ channel, text string }

// news is an element of the list of all events. Each subscriber holds its position in the list.
type news struct {
	arrived context.Context // done when the other fields are set
	arrive  context.CancelFunc
	events  []event
	next    *news
}

func newNews() *news {
	n := &news{}
	n.arrived, n.arrive = context.WithCancel(context.Background())
	return n
}

// nextNews returns the end of the list of events.
func (s *Server) nextNews() *news {
	s.sentinel.mu.Lock()
	defer s.sentinel.mu.Unlock()
	if s.sentinel.news == nil {
		s.sentinel.news = newNews()
		_, master, _ := s.nodes()
		s.sentinel.running.Go(func() { s.watchMaster(master) })
	}
	return s.sentinel.news
}

// watchMaster publishes the changes of the master until the server closes.
func (s *Server) watchMaster(last string) {
	ticker := time.NewTicker(masterInterval)
	defer ticker.Stop()
	for without := time.Duration(0); ; {
		select {
		case <-s.closing:
			return
		case <-ticker.C:
		}
		self, master, _ := s.nodes()
		old := cmp.Or(last, self)
		if master == "" {
			if without += masterInterval; without == masterDownAfter {
				s.publish(func(name string) []event { return []event{{channelDown, "master " + name + " " + spaced(old)}} })
			}
			continue
		}
		if master != last {
			s.publish(func(name string) []event {
				return []event{
					{channelSwitch, name + " " + spaced(old) + " " + spaced(master)},
					{channelReplica, "slave " + old + " " + spaced(old) + " @ " + name + " " + spaced(master)},
				}
			})
		}
		last, without = master, 0
	}
}

func spaced(addr string) string { return strings.Join(hostAndPort(addr), " ") }

// publish wakes all subscribers with the events for each master name.
func (s *Server) publish(eventsFor func(name string) []event) {
	s.sentinel.mu.Lock()
	defer s.sentinel.mu.Unlock()
	n := s.sentinel.news
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.config.MasterNames, s.sentinel.learned)))) {
		n.events = append(n.events, eventsFor(name)...)
	}
	n.next = newNews()
	s.sentinel.news = n.next
	n.arrive()
}

// subscription is a channel or a pattern.
type subscription struct {
	name    string
	pattern bool
}

func (s subscription) matches(channel string) bool {
	return s.name == channel || s.pattern && matchGlob(s.name, channel)
}

// isOfSentinel reports whether s is for events that a Sentinel may publish.
func (s subscription) isOfSentinel() bool {
	return slices.ContainsFunc([]string{channelSwitch, channelReplica, channelDown, "-sdown", "+odown", "-odown", "+sentinel"}, s.matches)
}

// subscriber is the state of a connection that has subscribed.
type subscriber struct {
	subscriptions []subscription
	news          *news // nil if the connection has never subscribed
}

// subscribe returns SUBSCRIBE or PSUBSCRIBE. A program that waits for other events than those of a
// Sentinel gets an error, because it would wait forever.
func subscribe(kind string) func(*pipeline, []string) error {
	return func(p *pipeline, a []string) error {
		list := slices.Clone(p.subscriptions)
		var out []byte
		for _, name := range a {
			added := subscription{strings.Clone(name), kind == "psubscribe"}
			if !slices.Contains(list, added) {
				list = append(list, added)
			}
			if len(list) > subscriptionsMax || len(name) > channelBytesMax {
				return fmt.Errorf("a connection has at most %d subscriptions of %d bytes", subscriptionsMax, channelBytesMax)
			}
			out = appendInt(p.protocol.appendPush(out, 1, kind, name), int64(len(list)))
		}
		if !slices.ContainsFunc(list, subscription.isOfSentinel) && !slices.Equal(a, []string{channelOfStackExchange}) {
			return &replyError{"ERR", "command", "Tally has no publish and subscribe, except for the events of a Sentinel, such as " + channelSwitch}
		}
		if len(p.subscriptions) == 0 {
			p.news = p.server.nextNews()
		}
		p.out, p.subscriptions = append(p.out, out...), list
		return nil
	}
}

// unsubscribe returns UNSUBSCRIBE or PUNSUBSCRIBE.
func unsubscribe(kind string) func(*pipeline, []string) error {
	pattern := kind == "punsubscribe"
	return func(p *pipeline, a []string) error {
		names := slices.Clone(a)
		for _, s := range p.subscriptions {
			if len(a) == 0 && s.pattern == pattern {
				names = append(names, s.name)
			}
		}
		if len(names) == 0 {
			p.out = appendInt(p.protocol.appendNull(p.protocol.appendPush(p.out, 2, kind)), int64(len(p.subscriptions)))
		}
		for _, name := range names {
			p.subscriptions = slices.DeleteFunc(p.subscriptions, func(s subscription) bool { return s == subscription{name, pattern} })
			p.out = appendInt(p.protocol.appendPush(p.out, 1, kind, name), int64(len(p.subscriptions)))
		}
		return nil
	}
}

// answerSubscriber reports whether it has answered the command. In version 2 of the protocol, a
// subscriber cannot tell events from replies, so it has few commands.
func (p *pipeline) answerSubscriber(words []string) bool {
	if len(p.subscriptions) == 0 || p.protocol == 3 || !p.authenticated || p.halted != nil {
		return false
	}
	switch name := strings.ToUpper(words[0]); {
	case name == "QUIT" || strings.HasSuffix(name, "SUBSCRIBE"):
		return false
	case name == "PING":
		p.out = appendTexts(p.out, []string{"pong", strings.Join(words[1:], " ")})
	default:
		p.fail(errors.New("a subscriber can send only PING, QUIT, SUBSCRIBE and its relatives; use another connection"))
	}
	return true
}

// appendEvents appends the events that have arrived since its last call. Each is sent only once, or
// many overlapping patterns could make a node buffer megabytes for one connection.
func (p *pipeline) appendEvents() {
	for ; p.news != nil && p.news.arrived.Err() != nil; p.news = p.news.next {
		for _, e := range p.news.events {
			switch i := slices.IndexFunc(p.subscriptions, func(s subscription) bool { return s.matches(e.channel) }); {
			case i < 0 || !p.authenticated:
			case p.subscriptions[i].pattern:
				p.out = p.protocol.appendPush(p.out, 0, "pmessage", p.subscriptions[i].name, e.channel, e.text)
			default:
				p.out = p.protocol.appendPush(p.out, 0, "message", e.channel, e.text)
			}
		}
	}
}

// readOrWake reads from the client. It returns no error if events interrupt it before the deadline.
func (c *connection) readOrWake(buffer []byte, deadline time.Time) (int, error) {
	if c.pipeline.news == nil {
		return c.Read(buffer)
	}
	defer context.AfterFunc(c.pipeline.news.arrived, func() { _ = c.SetReadDeadline(time.Now()) })()
	n, err := c.Read(buffer)
	if errors.Is(err, os.ErrDeadlineExceeded) && (deadline.IsZero() || time.Now().Before(deadline)) {
		err = nil
	}
	return n, err
}

// appendPush begins a message to a subscriber with texts. The caller appends more elements.
func (v version) appendPush(out []byte, more int, texts ...string) []byte {
	start := len(out)
	if out = appendArray(out, len(texts)+more); v == 3 {
		out[start] = '>'
	}
	return appendEach(out, texts...)
}
