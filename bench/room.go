package main

import (
	"context"
	"net"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"tally/bench/internal/offer"
	"tally/bench/internal/rig"
	"tally/bench/internal/surge"
	"tally/identity"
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
	f.IntSliceVar(&config.Sizes, "viewers", []int{3000}, "`numbers` of viewers; a room grows until all rounds of a size miss the goals")
	f.DurationVar(&config.Every, "every", 3*time.Second, "time between the taps of a viewer")
	f.IntVar(&config.Rounds, "rounds", 1, "`number` of measurements of each room and size")
	f.DurationVar(&config.Time, "time", 10*time.Second, "length of a measurement")
	addNodeFlags(command, &on, &config.Config)
	return command
}

func rooms() []surge.Room {
	const (
		group    = `{"group":"` + offer.Room + `"}`
		presence = `{"group":"` + offer.Room + `","present":"viewers","ttl":"30s"}`
	)
	watch := subscribeBy(socketDoor("watch", `{"groups":[`+group+`]}`))
	poll := subscribeBy(pollDoor)
	query := subscribeBy(socketDoor("query", `{"reads":[`+group+`]}`))
	return []surge.Room{
		{Name: "watch", Subscribe: watch},
		{Name: "poll", Subscribe: poll},
		{Name: "query", Subscribe: query},
		{Name: "presence", Subscribe: subscribeBy(socketDoor("query", `{"reads":[`+group+`,`+presence+`]}`))},
		{Name: "watch-haproxy", Subscribe: watch, Proxied: true},
		{Name: "poll-haproxy", Subscribe: poll, Proxied: true},
		{Name: "query-haproxy", Subscribe: query, Proxied: true},
	}
}

// A minter returns a new token of a viewer.
type minter func(viewer int, life time.Duration) string

func socketDoor(kind, body string) func(dialer, minter) door {
	return func(dial dialer, token minter) door {
		return overSocket(dial, kind, func(int) string { return body }, token)
	}
}

func pollDoor(dial dialer, token minter) door {
	return overPolls(dial, offer.Room, func(viewer int) string { return token(viewer, time.Hour) })
}

// subscribeBy gives each viewer a subscription, with the same user, address and node as their taps.
func subscribeBy(newDoor func(dialer, minter) door) surge.Subscribe {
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
		dial := func(ctx context.Context, viewer, _ int) (net.Conn, *net.TCPConn, error) {
			return dialViewer(ctx, offer.SourceOf(viewer), callers.Addrs[viewer%len(callers.Addrs)], callers.CAFile != "")
		}
		c, err := gather(ctx, callers.Viewers, newDoor(dial, token), func(int64) {})
		return roomAudience{c}, err
	}
}

// roomAudience lets package surge observe a crowd.
type roomAudience struct{ *crowd }

func (a roomAudience) Sample() surge.Sample {
	s := surge.Sample{Shown: make([]int64, len(a.shown)), Bytes: a.bytes.Load(), Resets: a.resets.Load(), Reconnects: a.reconnects.Load()}
	for viewer := range a.shown {
		s.Shown[viewer] = a.shown[viewer].Load()
	}
	return s
}

func (a roomAudience) Close() { a.close() }
