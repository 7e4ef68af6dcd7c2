package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"tally/bench/internal/offer"
)

// errRefused marks the failure of a change that certainly was not made.
var errRefused = errors.New("refused")

// provide returns the rival with this name, after building or finding its server.
func provide(ctx context.Context, name string) (_ *subject, err error) {
	for _, s := range rivals() {
		if s.Name == name {
			s.program, _, err = s.find(ctx)
			return s, err
		}
	}
	return nil, fmt.Errorf("there is no system %s", name)
}

// drive starts a rival's nodes, and is their driver in "scripts/bench.sh surge".
func (b *bench) drive(ctx context.Context, name string) (err error) {
	s, err := provide(ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopAll([]*subject{s})) }()
	s.groups = smallGroups
	if err := s.open(ctx, &b.Rig); err != nil {
		return err
	}
	return offer.Serve(ctx, os.Stdin, os.Stdout, func(number int) (offer.Outcome, error) {
		ctx, cancel := context.WithTimeout(context.Background(), offer.Timeout)
		defer cancel()
		switch err := s.change(ctx, groupID(number%s.groups)); {
		case err == nil:
			return offer.Done, nil
		case errors.Is(err, errRefused):
			return offer.Refused, err
		default:
			return offer.Unknown, err
		}
	})
}
