package offer

import (
	"bytes"
	"time"
)

// tapInterval keeps a viewer within the default rate limit of 20 calls in 5 seconds.
const tapInterval = 300 * time.Millisecond

// Tap makes one call of a viewer, who then pauses for at least rest.
type Tap func(viewer int) (_ Outcome, rest time.Duration, _ error)

// InTurn gives each call to the viewer who has been idle longest. It skips the call if none is idle.
func InTurn(viewers int, tap Tap) Call {
	idle := make(chan int, viewers)
	for viewer := range viewers {
		idle <- viewer
	}
	return func(int) (Outcome, error) {
		select {
		case viewer := <-idle:
			began := time.Now()
			outcome, rest, err := tap(viewer)
			time.AfterFunc(max(rest, tapInterval-time.Since(began)), func() { idle <- viewer })
			return outcome, err
		default:
			return Skipped, nil
		}
	}
}

// OutcomeOf returns the outcome of a call whose response is an error.
func OutcomeOf(problem []byte) Outcome {
	if bytes.Contains(problem, []byte(`"definite":true`)) {
		return Refused
	}
	return Unknown
}
