// Package admissiontest brings admission control to its limits without any load.
package admissiontest

import (
	"context"
	"sync/atomic"

	"tally/internal/overload/admission"
)

// WithMemory returns a controller, and a function that sets whether its memory is full.
func WithMemory() (_ *admission.Controller, fill func(bool)) {
	var full atomic.Bool
	memory := &admission.Memory{LimitBytes: 1 << 30, Connections: func() int {
		if full.Load() {
			return 1 << 20
		}
		return 0
	}}
	return admission.New(admission.Config{Memory: memory}), full.Store
}

// TakePlaces takes all places that services can get from an idle controller.
func TakePlaces(c *admission.Controller) (release func()) {
	impatient, cancel := context.WithCancel(context.Background())
	cancel()
	var places []admission.Place
	for _, change := range []bool{true, false} {
		for {
			place, refusal := c.Begin(impatient, admission.Request{Class: admission.Services, Change: change})
			c.Close() // waits for the round, so that only a lack of places causes a refusal
			if refusal != nil {
				break
			}
			places = append(places, place)
		}
	}
	return func() {
		for _, place := range places {
			place.Release()
		}
		c.Close()
	}
}
