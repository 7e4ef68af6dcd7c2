package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"tally/bench/internal/rig"
	"tally/bench/internal/turns"
	"tally/bench/internal/wire"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/launch/load"
)

const (
	// backlogMax is the number of changes that a consumer has missed. They fit into a node's memory.
	backlogMax = 50_000
	// longerHistory is the factor between the two histories in which old cursors are looked up.
	longerHistory = 10
)

// history measures what --history costs, and how fast consumers read it.
func (b *bench) history(ctx context.Context) error {
	if b.size < historySizeMin {
		return fmt.Errorf("--size must be at least %d", historySizeMin)
	}
	for _, measure := range []func(context.Context) error{b.historyWrites, b.catchUp, b.oldCursors} {
		if err := measure(ctx); err != nil {
			return err
		}
		if err := b.KillAll(); err != nil { // idle nodes would use CPU in the next measurement
			return err
		}
	}
	return nil
}

// historySizeMin makes a history longer than a few batches.
const historySizeMin = 10 * counter.BatchOperationsMax

// historyWrites compares clusters without and with a history.
func (b *bench) historyWrites(ctx context.Context) error {
	off, err := b.tally(ctx, "without history", b.program, "--history", "0")
	if err != nil {
		return err
	}
	on, err := b.tally(ctx, "with history", b.program, "--history", "72h")
	if err != nil {
		return err
	}
	chosen, err := choose(works(), []string{"increase-64", "batch-64"})
	if err != nil {
		return err
	}
	for _, w := range chosen {
		var contenders []turns.Contender
		for _, s := range []*target{off, on} {
			contenders = append(contenders, turns.Contender{Name: s.Name, Turn: func(ctx context.Context) (load.Report, error) { return b.turn(ctx, w, s) }})
		}
		if err := b.compare(ctx, w.name+": "+w.what, contenders); err != nil {
			return err
		}
	}
	return nil
}

// catchUp compares reading a backlog of single increases from memory and from files, and prints the
// size of these files. A node caches the events that it has sent from memory, so each turn there
// gets a new backlog.
func (b *bench) catchUp(ctx context.Context) error {
	backlog := min(b.size, backlogMax)
	memory, err := b.single(b.program)
	if err != nil {
		return err
	}
	if _, err := startReady(ctx, memory); err != nil {
		return err
	}
	disk, first, _, err := b.nodeWithHistory(ctx, func(n *launch.Node) error { return increaseSingly(ctx, n, backlog) })
	if err != nil {
		return err
	}
	size, err := metric(ctx, disk, "tally_history_bytes")
	if err != nil {
		return err
	}
	err = b.compare(ctx, fmt.Sprintf("catching up with %d single increases by long polls, in events per second", backlog), []turns.Contender{
		{Name: "from memory", Turn: func(ctx context.Context) (load.Report, error) {
			start, _, err := pollChanges(ctx, memory, "now")
			if err := errors.Join(err, increaseSingly(ctx, memory, backlog)); err != nil {
				return load.Report{}, err
			}
			return readBacklog(ctx, memory, start, backlog)
		}},
		{Name: "from disk", Turn: func(ctx context.Context) (load.Report, error) { return readBacklog(ctx, disk, first, backlog) }},
	})
	if err == nil {
		fmt.Printf("\ndisk for a single increase of a random one of %d groups: %.1f bytes\n", groups, size/float64(backlog))
	}
	return err
}

// oldCursors compares the time to the first reply after random cursors in the older half of a short
// and of a long history.
func (b *bench) oldCursors(ctx context.Context) error {
	var contenders []turns.Contender
	for _, events := range []int{b.size, longerHistory * b.size} {
		n, first, last, err := b.nodeWithHistory(ctx, func(n *launch.Node) error {
			return fill(ctx, n, events, func(int) counter.Operation {
				return counter.Operation{Kind: counter.Increase, Group: group(rand.IntN(groups)), Counters: []counter.Counter{{Key: "likes", Value: 1}}}
			})
		})
		if err != nil {
			return err
		}
		poll := overHTTP(func(int) []byte {
			return wire.HTTPRequest(http.MethodGet, changesPath(fmt.Sprint(first+rand.Uint64N((last-first)/2))), "")
		})
		contenders = append(contenders, turns.Contender{Name: fmt.Sprint(events, " events"), Turn: func(ctx context.Context) (load.Report, error) {
			return b.load(ctx, 1, 0, poll(1, n.HTTPAddr))
		}})
	}
	return b.compare(ctx, "first events after an old cursor; see the p50 ratio", contenders)
}

// nodeWithHistory returns a running node that has the changes of write only in files, and the
// revisions before and after them.
func (b *bench) nodeWithHistory(ctx context.Context, write func(*launch.Node) error) (n *launch.Node, first, last uint64, err error) {
	if n, err = b.single(b.program, "--history", "72h", "--watch-events-max", "1"); err != nil {
		return nil, 0, 0, err
	}
	if _, err := startReady(ctx, n); err != nil {
		return nil, 0, 0, err
	}
	first, _, err = pollChanges(ctx, n, "now")
	if err := errors.Join(err, write(n)); err != nil {
		return nil, 0, 0, err
	}
	// A node that stops writes the end of its history.
	if _, err := n.Process.End(syscall.SIGTERM, startTimeout); err != nil {
		return nil, 0, 0, err
	}
	if _, err := startReady(ctx, n); err != nil {
		return nil, 0, 0, err
	}
	last, _, err = pollChanges(ctx, n, "now")
	return n, first, last, err
}

// increaseSingly increases counters of random groups, each with a request of its own.
func increaseSingly(ctx context.Context, n *launch.Node, count int) error {
	senders, ctx := errgroup.WithContext(ctx)
	send := overHTTP(increase(groups))(writers, n.HTTPAddr)
	var sent atomic.Int64
	for range writers {
		senders.Go(func() (err error) {
			for err == nil && sent.Add(1) <= int64(count) {
				err = send(ctx, rand.IntN(groups))
			}
			return err
		})
	}
	return senders.Wait()
}

// readBacklog reads the events after a revision. The latency of its report is the time for all.
func readBacklog(ctx context.Context, n *launch.Node, position uint64, backlog int) (load.Report, error) {
	begin, received := time.Now(), 0
	for received < backlog {
		next, events, err := pollChanges(ctx, n, fmt.Sprint(position))
		if err != nil {
			return load.Report{}, err
		}
		if next == position {
			break
		}
		position, received = next, received+events
	}
	took := time.Since(begin)
	if received != backlog {
		return load.Report{}, fmt.Errorf("received %d events instead of %d", received, backlog)
	}
	return load.Report{PerSecond: float64(backlog) / took.Seconds(), Latency: load.Latency{P50: took, P99: took}}, nil
}

// changesPath returns the path for the changes of all groups after a revision, or after "now".
func changesPath(after string) string {
	if after == "now" {
		return "/v1/watch?prefix=&wait=0s"
	}
	return "/v1/watch?prefix=&wait=0s&cursor=" + after
}

// pollChanges returns the revision after one reply, and its number of events. It does not decode
// them, because that would take longer than the node takes to send them.
func pollChanges(ctx context.Context, n *launch.Node, after string) (position uint64, events int, err error) {
	body, err := rig.Get(ctx, n.URL()+changesPath(after))
	if err != nil {
		return 0, 0, err
	}
	head, _, _ := bytes.Cut(body, []byte("-"))
	position, err = strconv.ParseUint(strings.TrimPrefix(string(head), `{"cursor":"`), 10, 64)
	return position, bytes.Count(body, []byte(`{"revision":`)), err
}
