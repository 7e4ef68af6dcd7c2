package main

import (
	"context"
	"net"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"tally/bench/internal/offer"
	"tally/bench/internal/rig"
	"tally/bench/internal/surge"
	"tally/internal/access/identity"
)

func roomCommand() *cobra.Command {
	var (
		on     rig.Rig
		config surge.RoomConfig
		works  []string
	)
	command := &cobra.Command{
		Use:   "room",
		Short: "How many viewers can watch and tap, if three nodes share one core?",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if config.Rooms, err = choose(rooms(), works); err != nil {
				return err
			}
			debug.SetGCPercent(400) // real viewers do not share a CPU
			return on.Run(c.Context(), func(ctx context.Context) error { return surge.RunRooms(ctx, &on, config) })
		},
	}
	f := command.Flags()
	f.StringSliceVar(&works, "work", nil, "only these `rooms`: "+names(rooms()))
	f.StringSliceVar(&config.Taps, "taps", []string{"http"}, "`transports` of the taps: http, socket; viewers who poll have no socket")
	f.IntSliceVar(&config.Sizes, "viewers", []int{3000}, "`numbers` of viewers; a room grows until all rounds of a size miss the goals")
	f.DurationVar(&config.Every, "every", 3*time.Second, "time between the taps of a viewer")
	f.IntVar(&config.Rounds, "rounds", 1, "`number` of measurements of each room and size")
	f.DurationVar(&config.Time, "time", 10*time.Second, "length of a measurement, from the first tap")
	addNodeFlags(command, &on, &config.Config)
	return command
}

// The parts of subscriptions.
const (
	viewerPlaceholder = "{viewer}"

	groupPart    = `{"group":"` + offer.Room + `"}`
	presencePart = `{"group":"` + offer.Room + `","present":"viewers","ttl":"30s"}`
	viewersPart  = `{"group":"` + offer.Room + `","keys":["viewers"]}`
	topFivePart  = `{"group":"` + offer.Room + `","contributors":"likes","limit":5}`
	myRankPart   = `{"group":"` + offer.Room + `","contributors":"likes","users":["` + viewerPlaceholder + `"]}`
	// A page gets the total from this personal part, so its age is that of the slowest kind.
	myLikePart = `{"group":"` + offer.Room + `","keys":["likes"],"user":"` + viewerPlaceholder + `"}`
)

func queryOf(parts ...string) string { return `{"reads":[` + strings.Join(parts, ",") + `]}` }

func roomPage() string {
	return queryOf(myLikePart, myRankPart, topFivePart, viewersPart, presencePart)
}

func rooms() []surge.Room {
	watch := subscribeBy(socketDoor("watch", `{"groups":[`+groupPart+`]}`))
	poll := subscribeBy(pollDoor)
	query := subscribeBy(socketDoor("query", queryOf(groupPart)))
	presence := subscribeBy(socketDoor("query", queryOf(groupPart, presencePart)))
	page := subscribeBy(socketDoor("query", roomPage()))
	return []surge.Room{
		{Name: "watch", Subscribe: watch, Action: offer.Like},
		{Name: "poll", Subscribe: poll, Action: offer.Like, Polls: true},
		{Name: "query", Subscribe: query, Action: offer.Like},
		{Name: "presence", Subscribe: presence, Action: offer.Like},
		{Name: "page", Subscribe: page, Action: offer.Contribute},
		{Name: "watch-haproxy", Subscribe: watch, Action: offer.Like, Proxied: true},
		{Name: "poll-haproxy", Subscribe: poll, Action: offer.Like, Polls: true, Proxied: true},
		{Name: "query-haproxy", Subscribe: query, Action: offer.Like, Proxied: true},
		{Name: "page-haproxy", Subscribe: page, Action: offer.Contribute, Proxied: true},
	}
}

func socketDoor(kind, body string) func(*roomAudience) door {
	return func(a *roomAudience) door {
		return overSocket(socketConfig{
			dial: a.dial, token: a.token, kind: kind, browser: true,
			body:   func(viewer int) string { return strings.ReplaceAll(body, viewerPlaceholder, offer.UserOf(viewer)) },
			opened: func(viewer int, s *socket) { a.sockets[viewer].Store(s) },
		})
	}
}

func pollDoor(a *roomAudience) door {
	return overPolls(a.dial, offer.Room, func(viewer int) string { return a.token(viewer, time.Hour) })
}

// subscribeBy gives each viewer a subscription, with the same user, address and node as their taps.
func subscribeBy(newDoor func(*roomAudience) door) surge.Subscribe {
	return func(ctx context.Context, callers offer.Callers) (surge.Audience, error) {
		key, err := identity.ReadSecret(callers.SecretFile)
		if err != nil {
			return nil, err
		}
		token := func(viewer int, life time.Duration) string {
			claims := identity.Claims{User: offer.UserOf(viewer), Issued: time.Now(), Expires: time.Now().Add(life)}
			token, _ := identity.Mint(key, claims) // without one, the node refuses
			return token
		}
		a := &roomAudience{callers: callers, token: token, sockets: make([]atomic.Pointer[socket], callers.Viewers)}
		a.crowd, err = gather(ctx, callers.Viewers, newDoor(a), func(int64) {})
		return a, err
	}
}

// roomAudience lets package surge observe a crowd, and tap on its sockets.
type roomAudience struct {
	*crowd
	callers offer.Callers
	token   minter
	sockets []atomic.Pointer[socket] // the newest of each viewer
}

func (a *roomAudience) dial(ctx context.Context, viewer, _ int) (net.Conn, *net.TCPConn, error) {
	addrs := a.callers.Addrs
	return dialViewer(ctx, offer.SourceOf(viewer), addrs[viewer%len(addrs)], a.callers.CAFile != "")
}

func (a *roomAudience) Tap(viewer int) (offer.Outcome, time.Duration, error) {
	path, body := offer.TapOf(a.callers.Action, viewer)
	outcome, err := a.sockets[viewer].Load().tap(path, body, a.callers.Patience)
	return outcome, 0, err
}

func (a *roomAudience) Sample() surge.Sample {
	s := surge.Sample{Shown: make([]int64, len(a.shown)), Bytes: a.bytes.Load(), Resets: a.resets.Load(), Reconnects: a.reconnects.Load()}
	for viewer := range a.shown {
		s.Shown[viewer] = a.shown[viewer].Load()
	}
	return s
}

func (a *roomAudience) Close() { a.close() }
