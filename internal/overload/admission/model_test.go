package admission

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"tally/internal/testkit/need"
)

// A world is a model of a cluster and its callers. The cluster does one request after the other, also
// if its caller has left, and each result then travels for the latency.
type world struct {
	controller *Controller
	random     *rand.Rand
	capacity   int // requests per second
	latency    time.Duration
	timeout    time.Duration // of a request on the node
	patience   time.Duration // after which a caller disconnects
	callers    sync.WaitGroup

	mu                  sync.Mutex
	busyUntil           time.Time
	running, runningMax int
}

// tally counts the outcomes of calls. world.mu guards it.
type tally struct{ offered, succeeded, unknown int }

func (w *world) call(class Class, outcomes *tally) {
	ctx, cancel := context.WithTimeout(context.Background(), w.timeout)
	defer cancel()
	defer time.AfterFunc(w.patience, cancel).Stop()
	place, err := w.controller.Begin(ctx, Request{Class: class})
	if err != nil {
		return
	}
	defer place.Release()
	outcome := &outcomes.succeeded
	select {
	case <-time.After(w.submit()):
	case <-ctx.Done():
		outcome = &outcomes.unknown
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	*outcome++
}

// submit gives the cluster a request, and returns how long it takes.
func (w *world) submit() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running++
	w.runningMax = max(w.runningMax, w.running)
	took := max(0, time.Until(w.busyUntil)) + time.Second/time.Duration(w.capacity)
	w.busyUntil = time.Now().Add(took)
	return took + w.latency
}

// offer lets calls arrive at random, for each class at a multiple of the capacity. The outcomes are
// complete when all callers have ended.
func (w *world) offer(duration time.Duration, load [Classes]float64) *[Classes]tally {
	const step = 10 * time.Millisecond
	outcomes := new([Classes]tally)
	for range duration / step {
		for class := range Classes {
			mean := load[class] * float64(w.capacity) * step.Seconds()
			for range int(2*mean*w.random.Float64() + w.random.Float64()) {
				outcomes[class].offered++
				w.callers.Go(func() { w.call(class, &outcomes[class]) })
			}
		}
		time.Sleep(step)
	}
	return outcomes
}

// The model has a quarter of a small cluster's capacity and places, so that it runs quickly.
const modelPlaces = placesMin / 4

func inWorlds(t *testing.T, test func(*testing.T, *world)) {
	for seed := range need.ByTier[uint64](1, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inRounds(t, func(t *testing.T, c *Controller) {
				c.places.least = modelPlaces
				random := rand.New(rand.NewPCG(seed, 0))
				w := &world{
					controller: c, random: random, capacity: 1000 + random.IntN(500), patience: time.Minute,
					latency: time.Duration(random.IntN(100)) * time.Millisecond,
					timeout: time.Duration(2000+random.IntN(1000)) * time.Millisecond,
				}
				test(t, w)
				if c.places.held != 0 {
					t.Errorf("%d places are still held", c.places.held)
				}
			})
		})
	}
}

func (w *world) wantGoodput(t *testing.T, what string, outcomes tally, duration time.Duration, want float64) {
	t.Helper()
	if got := float64(outcomes.succeeded) / duration.Seconds() / float64(w.capacity); got < want {
		t.Errorf("%s: the goodput is %.2f of the capacity, want %.2f", what, got, want)
	}
}

func wantAll(t *testing.T, what string, outcomes tally) {
	t.Helper()
	if outcomes.succeeded != outcomes.offered {
		t.Errorf("%s: %+v", what, outcomes)
	}
}

func TestSurge(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		const phase = 3 * time.Second
		surge := [Classes]float64{Services: 0.05, Users: 2, Visitors: 1}
		w.offer(phase, surge)
		during := w.offer(phase, surge)
		w.offer(phase, [Classes]float64{Users: 0.5})
		after := w.offer(time.Second, [Classes]float64{Users: 0.5})
		w.callers.Wait()

		wantAll(t, "gifts", during[Services])
		w.wantGoodput(t, "users", during[Users], phase, 0.42)
		w.wantGoodput(t, "visitors", during[Visitors], phase, 0.42)
		wantAll(t, "after the surge", after[Users])
		if unknown := during[Users].unknown + during[Visitors].unknown; unknown > 0 {
			t.Errorf("%d requests began and did not finish", unknown)
		}
		if limit := modelPlaces + 2*placesReserved + w.capacity/4; w.runningMax > limit {
			t.Errorf("%d requests ran at a time, want at most %d", w.runningMax, limit)
		}
	})
}

func TestCallersThatLeaveEarly(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		const phase = 3 * time.Second
		w.patience = time.Second
		w.offer(phase, [Classes]float64{Users: 2})
		during := w.offer(phase, [Classes]float64{Users: 2})
		w.callers.Wait()
		w.wantGoodput(t, "users", during[Users], phase, 0.85)
	})
}

func TestBurstWaitsForAnElection(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		w.timeout, w.busyUntil = 5*time.Second, time.Now().Add(1500*time.Millisecond)
		burst := w.offer(200*time.Millisecond, [Classes]float64{Services: 10})
		w.callers.Wait()
		wantAll(t, "the burst", burst[Services])
	})
}

func TestDistantNodes(t *testing.T) {
	inWorlds(t, func(t *testing.T, w *world) {
		w.capacity, w.latency, w.timeout = 5000, 200*time.Millisecond, time.Second
		calls := w.offer(2*time.Second, [Classes]float64{Services: 0.6})
		w.callers.Wait()
		wantAll(t, "below the capacity", calls[Services])
	})
}
