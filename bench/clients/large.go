package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"tally/bench/internal/rig"
)

// catchUpMax is how long a restarted node may take to serve reads.
const catchUpMax = 2 * time.Minute

// large compares a cluster that has many groups with one that has few, under lasting load.
func (b *bench) large(ctx context.Context) (err error) {
	big := &subject{System: rig.System{Name: fmt.Sprint(b.groups, " groups")}, groups: b.groups}
	small := &subject{System: rig.System{Name: fmt.Sprint(smallGroups, " groups"), Reference: true}, groups: smallGroups}
	systems := []*subject{big, small}
	if b.old != "" {
		systems = append(systems, &subject{System: rig.System{Name: big.Name + ", " + b.old}, groups: b.groups, commit: b.old})
	}
	defer func() { err = errors.Join(err, stopAll(systems)) }()
	for _, s := range systems {
		s.start, s.rests = startTally, true
		if err := s.open(ctx, &b.Rig); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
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
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return nil
}

// rest stops the processes of the nodes. Otherwise another cluster would pay for their snapshots.
func (s *subject) rest() error { return s.signalResting(syscall.SIGSTOP) }

// resume undoes rest, and waits until all nodes serve reads.
func (s *subject) resume(ctx context.Context) error {
	if err := s.signalResting(syscall.SIGCONT); err != nil || !s.rests {
		return err
	}
	time.Sleep(time.Second) // all timers have expired, so an election can follow
	return s.tally.Await(ctx, s.Nodes...)
}

func (s *subject) signalResting(signal syscall.Signal) (err error) {
	if s.rests {
		for _, n := range s.Nodes {
			err = errors.Join(err, n.Process.Signal(signal))
		}
	}
	return err
}

// catchUp kills a follower under load, starts it again later, and prints when it serves reads.
func (b *bench) catchUp(ctx context.Context, w work, s *subject) (err error) {
	if err := s.resume(ctx); err != nil {
		return err
	}
	c, err := entrant{s, batched}.startClient(ctx, w, b.down+catchUpMax)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close(), s.rest()) }()
	leader, err := s.tally.Leader(ctx)
	if err != nil {
		return err
	}
	follower := s.Nodes[(leader+1)%len(s.Nodes)]
	if err := follower.Kill(); err != nil {
		return err
	}
	if err := rig.Sleep(ctx, b.down); err != nil {
		return err
	}
	if err := follower.Start(); err != nil {
		return err
	}
	for started := time.Now(); time.Since(started) < catchUpMax; time.Sleep(50 * time.Millisecond) {
		attempt, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := s.tally.Read(attempt, follower)
		cancel()
		if err == nil {
			fmt.Printf("  %s: %.1f s\n", s.Name, time.Since(started).Seconds())
			return nil
		}
		if _, exited := follower.Process.Exit(); exited {
			return follower.Ended()
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	fmt.Printf("  %s: more than %v\n", s.Name, catchUpMax)
	return nil
}
