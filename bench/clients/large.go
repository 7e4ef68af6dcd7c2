package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"time"

	"tally/client"
	"tally/internal/launch"
)

// catchUpMax is how long a restarted node may take to serve reads.
const catchUpMax = 2 * time.Minute

// large compares a cluster that has many groups with one that has few, under lasting load.
func (b *bench) large(ctx context.Context) (err error) {
	big := &system{name: fmt.Sprint(b.groups, " groups"), groups: b.groups}
	small := &system{name: fmt.Sprint(smallGroups, " groups"), groups: smallGroups}
	systems := []*system{big, small}
	if b.old != "" {
		systems = append(systems, &system{name: big.name + ", " + b.old, groups: b.groups, commit: b.old})
	}
	defer func() { err = errors.Join(err, stopAll(systems)) }()
	for _, s := range systems {
		s.start, s.rests, s.profiled = startTally, true, b.profiles != ""
		if err := s.open(ctx, b.dir); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		if err := s.rest(); err != nil {
			return err
		}
	}
	w := work{name: "large", goroutines: 512}
	if err := b.compare(ctx, w, "", systems); err != nil || b.down == 0 {
		return err
	}
	fmt.Printf("\na follower that was down for %v under this load serves a linearizable read after\n", b.down)
	for _, s := range systems {
		if s == small {
			continue
		}
		if err := b.catchUp(ctx, w, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// rest stops the processes of the nodes. Otherwise another cluster would pay for their snapshots.
func (s *system) rest() error { return s.signalResting(syscall.SIGSTOP) }

// resume undoes rest, and waits until all nodes serve reads.
func (s *system) resume(ctx context.Context) error {
	if err := s.signalResting(syscall.SIGCONT); err != nil || !s.rests {
		return err
	}
	time.Sleep(time.Second) // all timers have expired, so an election can follow
	for _, n := range s.nodes {
		if err := s.until(ctx, func(ctx context.Context) error { return readAt(ctx, n) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *system) signalResting(signal syscall.Signal) (err error) {
	if s.rests {
		for _, n := range s.nodes {
			err = errors.Join(err, n.Process.Signal(signal))
		}
	}
	return err
}

// catchUp kills a follower under load, starts it again later, and prints when it serves reads.
func (b *bench) catchUp(ctx context.Context, w work, s *system) (err error) {
	if err := s.resume(ctx); err != nil {
		return err
	}
	c, err := s.startClient(ctx, w, b.down+catchUpMax)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close(), s.rest()) }()
	follower, err := s.follower(ctx)
	if err != nil {
		return err
	}
	if err := follower.Kill(); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(b.down):
	}
	if err := follower.Start(); err != nil {
		return err
	}
	for started := time.Now(); time.Since(started) < catchUpMax; time.Sleep(50 * time.Millisecond) {
		if readAt(ctx, follower) == nil {
			fmt.Printf("  %s: %.1f s\n", s.name, time.Since(started).Seconds())
			return nil
		}
		if _, exited := follower.Process.Exit(); exited {
			return follower.Ended()
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	fmt.Printf("  %s: more than %v\n", s.name, catchUpMax)
	return nil
}

func (s *system) follower(ctx context.Context) (*launch.Node, error) {
	c, err := client.New([]string{s.nodes[0].HTTPAddr})
	if err != nil {
		return nil, err
	}
	cluster, err := c.Cluster(ctx)
	if err := errors.Join(err, c.Close()); err != nil {
		return nil, err
	}
	if cluster.Leader == nil {
		return nil, errors.New("there is no leader")
	}
	return s.nodes[slices.IndexFunc(s.nodes, func(n *launch.Node) bool { return n.ID != cluster.Leader.ID })], nil
}

// readAt makes one linearizable read at the node. A client would retry at another one.
func readAt(ctx context.Context, n *launch.Node) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/v1/groups/"+groupID(0)+"/counters", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers a read with %s", n.ID, response.Status)
	}
	return nil
}
