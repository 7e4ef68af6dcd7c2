package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
)

// group is the group that the writers change. If another client changes it, the demo reports
// errors.
const group = "demo"

// writerKeys returns the counters, one for each writer.
func writerKeys() []string { return []string{"gifts", "likes", "shares", "views"} }

// callTimeout bounds one call of a writer. The writer then repeats the call with the
// same idempotency key.
const callTimeout = 2 * time.Second

// writers put a light load on the cluster. Each increases a counter of its own by one,
// and repeats each change until it is acknowledged. So the answers must be 1, 2, 3 and
// so on: a lost change repeats a number, a change that was applied twice skips one.
type writers struct {
	cluster *Cluster
	client  *client.Client
	ctx     context.Context // ends with close
	cancel  context.CancelFunc
	running sync.WaitGroup
	// minOutage is the shortest time without an acknowledged change that is reported.
	minOutage time.Duration
	// idle has a token for each writer without a change in flight. A check takes all
	// of them, so that the counters do not change while it compares them.
	idle     chan struct{}
	checking sync.Mutex // held while a check takes tokens

	mu           sync.Mutex
	acknowledged map[string]int64 // by key
	retrying     int              // changes whose first call was not acknowledged
	wrong        []string         // answers that were not the next number
	last         time.Time        // when the last change was acknowledged
}

// openWriters starts writers that make perSecond changes per second in total.
func openWriters(c *Cluster, perSecond float64) (*writers, error) {
	calls, err := client.New(c.URLs(), client.WithTimeout(callTimeout), client.WithAttemptTimeout(callTimeout/2))
	if err != nil {
		return nil, err
	}
	keys := writerKeys()
	w := &writers{
		cluster:      c,
		client:       calls,
		idle:         make(chan struct{}, len(keys)),
		acknowledged: make(map[string]int64),
		last:         time.Now(),
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	interval := time.Duration(float64(time.Second) * float64(len(keys)) / perSecond)
	w.minOutage = max(400*time.Millisecond, 2*interval)
	for _, key := range keys {
		w.idle <- struct{}{}
		w.running.Go(func() { w.write(key, interval) })
	}
	return w, nil
}

// close stops the writers and abandons changes in flight.
func (w *writers) close() error {
	w.cancel()
	w.running.Wait()
	return w.client.Close()
}

// write is the loop of one writer.
func (w *writers) write(key string, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-w.ctx.Done():
			return
		}
		select {
		case <-w.idle:
		case <-w.ctx.Done():
			return
		}
		w.increase(key)
		w.idle <- struct{}{}
	}
}

// increase makes one change and repeats it until it is acknowledged.
func (w *writers) increase(key string) {
	idempotencyKey := w.client.NewIdempotencyKey()
	retrying := false
	defer func() {
		if retrying {
			w.addRetrying(-1)
		}
	}()
	for w.ctx.Err() == nil {
		result, err := w.client.Increase(w.ctx, group, map[string]int64{key: 1}, client.IdempotencyKey(idempotencyKey))
		switch {
		case err == nil:
			w.acknowledge(key, result.Outcomes[0].Counters[0].Value)
			return
		case errors.Is(err, counter.IdempotencyKeyExpired):
			// The cluster no longer knows whether the change was made, and refuses later
			// attempts with this key. No one else changes the counter, so reading it shows
			// whether the change was made.
			if w.resolveByReading(key) {
				return
			}
		case !retrying:
			retrying = true
			w.addRetrying(1)
		}
	}
}

func (w *writers) addRetrying(changes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.retrying += changes
}

// resolveByReading reads the counter to find out whether the last change was made. It
// returns false if the read failed.
func (w *writers) resolveByReading(key string) bool {
	read, err := w.client.Get(w.ctx, group, key)
	if err != nil {
		return false
	}
	var value int64
	for _, c := range read.Counters {
		value = c.Value
	}
	w.mu.Lock()
	made := value > w.acknowledged[key]
	w.mu.Unlock()
	if made {
		w.acknowledge(key, value)
	}
	return true
}

// acknowledge records a change and checks the value that it returned.
func (w *writers) acknowledge(key string, value int64) {
	now := time.Now()
	w.mu.Lock()
	pause := now.Sub(w.last)
	w.last = now
	w.acknowledged[key]++
	want := w.acknowledged[key]
	if value != want {
		w.wrong = append(w.wrong, fmt.Sprintf("%s/%s: change %d returned %d", group, key, want, value))
		w.acknowledged[key] = value // report the error only once
	}
	w.mu.Unlock()
	if value != want {
		w.cluster.config.Log(fmt.Sprintf("WRONG: change %d of %s/%s returned %d; did someone else change it?", want, group, key, value))
	}
	if pause > w.minOutage {
		w.cluster.config.Log(fmt.Sprintf("changes are acknowledged again, after %.2f s without", pause.Seconds()))
	}
}

// progress is what the writers have seen.
type progress struct {
	acknowledged int64
	retrying     int
	wrong        []string
	outage       time.Duration // since the last acknowledged change, or 0 below minOutage
}

func (w *writers) progress() progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := progress{retrying: w.retrying, wrong: slices.Clone(w.wrong)}
	if pause := time.Since(w.last); pause > w.minOutage {
		p.outage = pause
	}
	for _, count := range w.acknowledged {
		p.acknowledged += count
	}
	return p
}

func (p progress) String() string {
	text := fmt.Sprintf("%d changes acknowledged", p.acknowledged)
	if p.retrying > 0 {
		text += fmt.Sprintf("; %d are retried", p.retrying)
	}
	if p.outage > 0 {
		text += fmt.Sprintf("; none for %.1f s", p.outage.Seconds())
	}
	return text
}

// answers describes whether the answers were correct.
func (p progress) answers() string {
	if len(p.wrong) > 0 {
		return fmt.Sprintf("%d answers were NOT the next number", len(p.wrong))
	}
	return "each answer was the next number: no change was lost or applied twice"
}

// comparison is the result of a check.
type comparison struct {
	acknowledged int64
	values       map[string]int64 // sum of the counters on each node that answered, by ID
	exact        bool             // all nodes that answered have exactly the acknowledged changes
}

// compare waits until no change is in flight and reads the counters on every node.
func (w *writers) compare(ctx context.Context) (comparison, error) {
	w.checking.Lock()
	defer w.checking.Unlock()
	taken := 0
	defer func() {
		for range taken {
			w.idle <- struct{}{}
		}
	}()
	for range cap(w.idle) {
		select {
		case <-w.idle:
			taken++
		case <-ctx.Done():
			return comparison{}, fmt.Errorf("a change is still in flight: %w", ctx.Err())
		}
	}
	w.mu.Lock()
	acknowledged := maps.Clone(w.acknowledged)
	w.mu.Unlock()

	c := comparison{acknowledged: sum(acknowledged), values: make(map[string]int64), exact: true}
	for _, n := range w.cluster.running() {
		values, err := readNode(ctx, n.URL())
		if err != nil {
			continue // it was killed meanwhile or has no majority
		}
		c.values[n.ID] = sum(values)
		c.exact = c.exact && maps.Equal(values, acknowledged)
	}
	return c, nil
}

func sum(values map[string]int64) (total int64) {
	for _, value := range values {
		total += value
	}
	return total
}

// readNode reads the counters of the writers on one node.
func readNode(ctx context.Context, url string) (map[string]int64, error) {
	node, err := client.New([]string{url}, client.WithoutDiscovery(), client.WithTimeout(callTimeout))
	if err != nil {
		return nil, err
	}
	defer func() { _ = node.Close() }()
	read, err := node.Get(ctx, group)
	if err != nil {
		return nil, err
	}
	values := make(map[string]int64)
	for _, c := range read.Counters {
		values[c.Key] = c.Value
	}
	return values, nil
}
