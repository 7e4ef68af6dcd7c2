package watching

import (
	"runtime"
	"time"
)

const (
	// turnMax is how long a watch keeps its turn. After that, it is probably waiting for its client.
	turnMax = 2 * time.Millisecond
	// behindAfter is the wait for a turn from which a watch counts as behind.
	behindAfter = 250 * time.Millisecond
)

// newTurns returns the semaphore for watches of events that have something to send. One change can
// wake thousands of them. If all ran at once, Raft and live queries would wait behind them for a
// CPU. The program "tally" sets GOMAXPROCS to the CPUs plus two, so this gives them half of the CPUs.
func newTurns() chan struct{} { return make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2-1)) }

// takeTurn waits for a turn, which ends with endTurn or after turnMax. It returns false if the client
// disconnects meanwhile.
func (w *events) takeTurn() bool {
	turns, began := w.server.turns, time.Now()
	select {
	case turns <- struct{}{}:
	case <-w.gone:
		return false
	}
	w.late = time.Since(began) > behindAfter
	if w.turn == nil {
		w.turn = time.AfterFunc(turnMax, func() { <-turns })
	} else {
		w.turn.Reset(turnMax)
	}
	return true
}

// endTurn does nothing if the watch has no turn.
func (w *events) endTurn() {
	if w.turn != nil && w.turn.Stop() {
		<-w.server.turns
	}
}

// setBehind keeps the metric of the watches that are behind.
func (w *events) setBehind(behind bool) {
	if behind && !w.behind {
		w.server.behind.Inc()
	} else if w.behind && !behind {
		w.server.behind.Dec()
	}
	w.behind = behind
}
