package main

import (
	"context"
	"fmt"

	"tally/internal/launch/load"
)

// ledger counts the changes that a system was sent, including those of warm-ups.
type ledger struct{ acknowledged, failed int64 }

func (l *ledger) add(report load.Report) {
	l.acknowledged += int64(report.Acknowledged)
	l.failed += int64(report.Failed)
}

// check returns an error if a change was lost or counted twice. One that failed may have counted.
func (l *ledger) check(counted int64) error {
	if counted < l.acknowledged || counted > l.acknowledged+l.failed {
		return fmt.Errorf("%d changes were acknowledged and %d failed, but the counters grew by %d", l.acknowledged, l.failed, counted)
	}
	return nil
}

// total returns the sum of the system's counters.
func (s *subject) total(ctx context.Context) (sum int64, _ error) {
	for i := range s.groups {
		value, err := s.value(ctx, groupID(i))
		if err != nil {
			return 0, fmt.Errorf("%s: reading %s: %w", s.Name, groupID(i), err)
		}
		sum += value
	}
	return sum, nil
}

// checkTotals calls measure, and checks that each system has counted the changes that it was sent.
func checkTotals(ctx context.Context, systems []*subject, measure func() error) (err error) {
	before := make([]int64, len(systems))
	for i, s := range systems {
		s.sent = ledger{}
		if before[i], err = s.total(ctx); err != nil {
			return err
		}
	}
	if err := measure(); err != nil {
		return err
	}
	for i, s := range systems {
		after, err := s.total(ctx)
		if err != nil {
			return err
		}
		if err := s.sent.check(after - before[i]); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	fmt.Println("  All totals are right.")
	return nil
}
