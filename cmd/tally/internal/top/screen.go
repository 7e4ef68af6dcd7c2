package top

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"tally/cmd/tally/internal/view"
)

// Show shows the cluster on a terminal until the user quits or ctx ends.
func Show(ctx context.Context, m *Monitor, interval time.Duration, in io.Reader, out io.Writer) error {
	return newScreen(func(groups int) Snapshot { return m.Snapshot(ctx, groups) }, interval).Show(ctx, in, out)
}

func newScreen(fetch func(groups int) Snapshot, interval time.Duration) view.Screen[Snapshot] {
	var paused *Snapshot // what to show while the screen is paused
	var shown Snapshot
	return view.Screen[Snapshot]{
		Interval: interval,
		Fetch:    fetch,
		Text: func(latest Snapshot, _, height int) string {
			shown = latest
			if paused != nil {
				return paused.screen(height, view.Alarm("paused")+view.Faint("  p continue  q quit"))
			}
			return latest.screen(height, view.Faint("p pause  q quit"))
		},
		Key: func(key string) func() {
			switch {
			case key != "p" && key != "space":
			case paused == nil:
				frozen := shown
				paused = &frozen
			default:
				paused = nil
			}
			return nil
		},
	}
}

// screen returns the text for a terminal of this height, with the key help as the last line.
func (s *Snapshot) screen(height int, keys string) string {
	head := view.Bold(s.headline()) + "\n"
	if s.Err != nil {
		reason, _, _ := strings.Cut(s.Err.Error(), "\n")
		head += view.Alarm(strings.TrimPrefix(reason, "client: ")) + "\n"
	}
	head += "\n" + s.members() + "\n"
	// The callers get at most half of the remaining lines.
	head += s.callers(max(1, (height-strings.Count(head, "\n"))/2-3)) + "\n"
	groups := strings.SplitAfter(s.groups(), "\n")
	room := max(1, height-strings.Count(head, "\n")-2)
	return head + strings.Join(groups[:min(len(groups), room)], "") + "\n" + keys
}

// Print writes the snapshot as text.
func (s *Snapshot) Print(out io.Writer) error {
	_, err := fmt.Fprintf(out, "%s\n\n%s\n%s\n%s", s.headline(), s.members(), s.callers(len(s.Callers)), s.groups())
	return err
}

func (s *Snapshot) headline() string {
	leader := "no leader"
	if s.Cluster.Leader != nil {
		leader = s.Cluster.Leader.ID + " leads"
	}
	text := fmt.Sprintf("Tally  %s  term %d  %.1f changes/s in %d groups", leader, s.Cluster.Term, s.PerSecond, s.Watched)
	if s.More {
		text += " (less active groups are not watched)"
	}
	return text
}

func (s *Snapshot) members() string {
	return view.Table(append([][]string{view.MembersHeader()}, view.MemberRows(s.Cluster)...))
}

func (s *Snapshot) groups() string {
	return view.Table(append([][]string{{"GROUP", "CHANGES/S", "CHANGES", "COUNTERS"}}, s.GroupRows()...))
}

// GroupRows returns the table of groups without its header.
func (s *Snapshot) GroupRows() (rows [][]string) {
	for _, g := range s.Groups {
		rows = append(rows, []string{g.Group, fmt.Sprintf("%.1f", g.PerSecond), fmt.Sprint(g.Changes), fmt.Sprint(g.Counters)})
	}
	return rows
}
