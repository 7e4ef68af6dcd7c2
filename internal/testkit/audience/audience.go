// Package audience lets viewers open, close and reload tabs and lose their network at random, and
// compares the count with the law of presence. It works in virtual and in real time.
package audience

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// The times of the law, which docs/using/queries.md states.
const (
	countedWithin = time.Second
	returnWithin  = 1500 * time.Millisecond
	leavesWithin  = 4 * time.Second
	silenceWithin = 40 * time.Second
)

const (
	users = 8
	// sampleInterval is shorter than any dip, which lasts until a node's next scan.
	sampleInterval = 50 * time.Millisecond
)

// A Door opens a connection to a node or a proxy that needs no token.
type Door func() (net.Conn, error)

// Room is one run of the test.
type Room struct {
	Group string
	Seed  uint64
	Steps int
	// Doors are those of the viewers, and Reader is that through which the count is read.
	Doors  []Door
	Reader Door
	// Unplug, unless it is nil, makes the network drop the packets of a connection from Doors.
	Unplug func(net.Conn)
	// ReloadProxy, unless it is nil, is called once while viewers watch.
	ReloadProxy func()
	// Slack is added to the times within which viewers must arrive and leave, for a busy machine.
	Slack time.Duration
}

// A viewer is a user, with what the law says about them.
type viewer struct {
	name string
	tabs []*tab
	// The viewer must be counted from countedFrom on, while they have a tab and until countedUntil.
	// Without a tab, they must not be counted after goneBy.
	countedFrom, countedUntil, goneBy time.Time
}

type play struct {
	Room
	t       *testing.T
	random  *rand.Rand
	reader  *reader
	viewers []*viewer
	began   time.Time
	story   []string
}

// Play takes the steps, closes all tabs, and waits until the room is empty.
func (r Room) Play(t *testing.T) {
	p := &play{Room: r, t: t, random: rand.New(rand.NewPCG(r.Seed, 0)), reader: newReader(t, r.Reader, r.Group), began: time.Now()}
	for i := range users {
		p.viewers = append(p.viewers, &viewer{name: fmt.Sprint("user", i)})
		p.open(p.viewers[i], transports[i%len(transports)])
	}
	p.watch(2 * countedWithin)
	if r.ReloadProxy != nil {
		p.tell("the proxy is reloaded")
		r.ReloadProxy()
		p.watch(leavesWithin + time.Second)
	}
	// Each seed loses a socket and a stream, whose users take no further steps.
	p.vanish(p.viewers[0], 0)
	p.vanish(p.viewers[1], 0)
	for range r.Steps {
		p.step(p.viewers[2+p.random.IntN(users-2)])
		p.watch(p.pause())
	}
	p.watch(pollSettles)
	for _, v := range p.viewers {
		for len(v.tabs) > 0 {
			p.close(v, 0)
		}
	}
	for p.check() > 0 {
		time.Sleep(4 * sampleInterval)
	}
}

// pause is mostly short, so that steps overlap, and sometimes long enough for a viewer to leave.
func (p *play) pause() time.Duration {
	limit := time.Second / 2
	if p.random.IntN(10) == 0 {
		limit = leavesWithin + time.Second
	}
	return time.Duration(p.random.Int64N(int64(limit)))
}

func (p *play) step(v *viewer) {
	kind, choice := transports[p.random.IntN(len(transports))], p.random.IntN(20)
	if len(v.tabs) == 0 || choice < 4 {
		p.open(v, kind)
		return
	}
	at := p.random.IntN(len(v.tabs))
	if v.tabs[at].kind == poll {
		p.watch(time.Until(v.tabs[at].opened.Add(pollSettles)))
	}
	switch {
	case choice < 12:
		p.close(v, at)
	case choice < 19 || v.tabs[at].kind == poll: // nothing notices that a long poll's viewer has vanished
		p.close(v, at)
		p.watch(time.Duration(p.random.Int64N(int64(returnWithin))))
		p.open(v, kind)
	default:
		p.vanish(v, at)
	}
}

func (p *play) open(v *viewer, kind transport) {
	door := p.random.IntN(len(p.Doors))
	p.tell("%s opens a %s through door %d", v.name, kind, door)
	opened, err := openTab(p.t, p.Doors[door], kind, p.Group, v.name)
	if err != nil {
		p.fail("the tab has not opened: %v", err)
	}
	if len(v.tabs) == 0 && time.Now().After(v.countedUntil) {
		v.countedFrom = time.Now().Add(countedWithin + p.Slack)
	}
	v.tabs = append(v.tabs, opened)
}

func (p *play) close(v *viewer, at int) {
	p.tell("%s closes a %s", v.name, v.tabs[at].kind)
	v.countedUntil = time.Now().Add(returnWithin)
	v.tabs[at].close()
	p.forget(v, at, leavesWithin)
}

func (p *play) vanish(v *viewer, at int) {
	p.tell("%s loses the network of a %s", v.name, v.tabs[at].kind)
	conn := v.tabs[at].silence()
	if p.Unplug != nil {
		p.Unplug(conn)
	}
	p.forget(v, at, silenceWithin)
}

func (p *play) forget(v *viewer, at int, within time.Duration) {
	v.tabs = slices.Delete(v.tabs, at, at+1)
	if by := time.Now().Add(within + p.Slack); by.After(v.goneBy) {
		v.goneBy = by
	}
}

// watch checks the count at least once, and then for a time.
func (p *play) watch(d time.Duration) {
	end := time.Now().Add(d)
	for p.check(); time.Now().Before(end); p.check() {
		time.Sleep(min(sampleInterval, time.Until(end)))
	}
}

// check compares the count with the law, and returns it.
func (p *play) check() int {
	before := time.Now()
	counted, err := p.reader.counted()
	after := time.Now()
	if err != nil {
		p.fail("reading the count: %v", err)
	}
	for _, v := range p.viewers {
		switch is := slices.Contains(counted, v.name); {
		case !is && before.After(v.countedFrom) && (len(v.tabs) > 0 || after.Before(v.countedUntil)):
			p.fail("%s is not counted", v.name)
		case is && len(v.tabs) == 0 && before.After(v.goneBy):
			p.fail("%s is still counted", v.name)
		}
	}
	return len(counted)
}

func (p *play) tell(format string, values ...any) {
	p.story = append(p.story, fmt.Sprintf("%6.2f s: ", time.Since(p.began).Seconds())+fmt.Sprintf(format, values...))
}

func (p *play) fail(format string, values ...any) {
	p.tell(format, values...)
	p.t.Fatalf("with the seed %d:\n%s", p.Seed, strings.Join(p.story, "\n"))
}
