package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/cmd/tally/internal/view"
	"tally/counter"
)

// event is something that happened in the demo.
type event struct {
	at   time.Time
	text string
}

func (e event) String() string { return e.at.Format("15:04:05.00") + "  " + e.text }

// eventLog keeps the events for the screen.
type eventLog struct {
	mu     sync.Mutex
	events []event
}

func (l *eventLog) add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, event{time.Now(), text})
}

// last returns the newest events, at most limit.
func (l *eventLog) last(limit int) []event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events[max(0, len(l.events)-limit):])
}

// screen shows a session on a terminal.
type screen struct {
	*session
	ctx      context.Context
	events   *eventLog
	examples []string
	selected int // index of the node that keys act on
}

// screenData is what the screen shows besides events.
type screenData struct {
	cluster  counter.Cluster
	progress progress
}

func newScreen(ctx context.Context, s *session, events *eventLog, examples []string) view.Screen[screenData] {
	screen := &screen{session: s, ctx: ctx, events: events, examples: examples}
	return view.Screen[screenData]{
		Interval: 250 * time.Millisecond,
		Fetch: func(int) screenData {
			cluster, _ := s.cluster.client.Cluster(ctx) // an error leaves the table empty
			return screenData{cluster, s.writers.progress()}
		},
		Text: screen.text,
		Key:  screen.key,
	}
}

// key handles a key. Commands run in the background, because some take seconds.
func (s *screen) key(key string) (action func()) {
	nodes := s.cluster.nodes
	command := map[string]string{"k": "kill", "p": "pause", "s": "start", "t": "lead", "c": "check"}[key]
	switch key {
	case "up":
		s.selected = (s.selected + len(nodes) - 1) % len(nodes)
	case "down", "tab":
		s.selected = (s.selected + 1) % len(nodes)
	case "1", "2", "3":
		s.selected = int(key[0] - '1')
	case "l":
		if i := slices.Index(s.cluster.ids(), s.cluster.Leader()); i >= 0 {
			s.selected = i
		}
	case "p", "s":
		if nodes[s.selected].now() == Paused {
			command = "resume"
		}
	}
	if command == "" {
		return nil
	}
	line := command + " " + nodes[s.selected].ID
	return func() {
		// check logs errNotExact itself.
		if err := s.run(s.ctx, line); err != nil && !errors.Is(err, errNotExact) {
			s.events.add(err.Error())
		}
	}
}

func (s *screen) text(data screenData, _, height int) string {
	answers := view.Good(data.progress.answers())
	if len(data.progress.wrong) > 0 {
		answers = view.Alarm(data.progress.answers())
	}
	head := fmt.Sprintf("%s  %s\n\n%s\n  %s\n  %s\n\n", view.Bold("Tally demo"),
		view.Faint("three nodes on this machine; their files are removed at the end"), s.nodes(data.cluster), data.progress, answers)
	foot := fmt.Sprintf("\n  %s\n    %s\n\n  %s", view.Bold("Try in another terminal"), strings.Join(s.examples, "\n    "),
		"↑↓ select  l leader  k kill  p pause  s start  t lead  c check  q or Esc quit")
	var events strings.Builder
	for _, e := range s.events.last(max(2, height-strings.Count(head+foot, "\n")-1)) {
		line := e.String()
		if strings.HasPrefix(e.text, "WRONG") || strings.HasPrefix(e.text, "NOT ") {
			line = view.Alarm(line)
		}
		events.WriteString("  " + line + "\n")
	}
	return head + events.String() + foot
}

// nodes returns the table of nodes: what the demo did to each, and what the cluster
// reports of it.
func (s *screen) nodes(cluster counter.Cluster) string {
	header := view.MembersHeader()
	end := slices.Index(header, "CLIENTS") // the URLs do not fit in 80 columns
	reported := make(map[string][]string)
	for _, row := range view.MemberRows(cluster) {
		reported[row[0]] = row[1:end]
	}
	rows := [][]string{append([]string{"  NODE", "STATE"}, header[1:end]...)}
	for i, n := range s.cluster.nodes {
		marker := "  "
		if i == s.selected {
			marker = "> "
		}
		rows = append(rows, append([]string{marker + n.ID, string(n.now())}, reported[n.ID]...))
	}
	lines := strings.Split(view.Table(rows), "\n")
	lines[0], lines[s.selected+1] = view.Faint(lines[0]), view.Bold(lines[s.selected+1])
	return strings.Join(lines, "\n")
}
