package admission

import (
	"context"
	runtimemetrics "runtime/metrics"
	"sync/atomic"
	"time"

	"tally/counter"
)

// The shares of the memory limit from which connections are refused. The rest is for garbage, the
// program's code and the kernel's buffers.
const (
	nearlyFullAt = 0.70 // visitors can keep no more connections open
	usersFullAt  = 0.72 // nor can users
	fullAt       = 0.75 // nor can services, and only a few new connections are open at a time; see reserve.go
)

const (
	// connectionsAlways are accepted whatever the memory is, because refusing them would free little.
	connectionsAlways = 256
	// connectionBytes is assumed for a connection that no garbage collection has measured yet.
	connectionBytes = 32 << 10
	memoryInterval  = 50 * time.Millisecond
)

// Memory estimates how much of its limit the process needs. Set its fields, and then call Run.
type Memory struct {
	LimitBytes uint64
	// Connections returns the number of open client connections.
	Connections func() int

	otherBytes atomic.Int64 // in use at the last collection, less connectionBytes for each connection
}

// Run follows the garbage collections until ctx ends.
func (m *Memory) Run(ctx context.Context) {
	ticker := time.NewTicker(memoryInterval)
	defer ticker.Stop()
	for measured := uint64(0); ; {
		if collections, bytes := memoryInUse(); collections != measured {
			measured = collections
			m.record(bytes)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (m *Memory) record(bytes int64) {
	m.otherBytes.Store(bytes - int64(m.Connections())*connectionBytes)
}

// memoryInUse returns the number of garbage collections, and what the last one could not free.
func memoryInUse() (collections uint64, bytes int64) {
	samples := []runtimemetrics.Sample{
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/metadata/other:bytes"},
	}
	runtimemetrics.Read(samples)
	for _, sample := range samples[1:] {
		bytes += int64(sample.Value.Uint64())
	}
	return samples[0].Value.Uint64(), bytes
}

// usage returns the share of the limit that is in use, or 0 if no connection is to be refused.
func (m *Memory) usage() float64 { return m.usageWith(0) }

// usageWith is like usage, but the subscriptions of sockets count towards connectionsAlways, too.
func (m *Memory) usageWith(subscriptions int) float64 {
	if m == nil {
		return 0
	}
	connections := m.Connections()
	if max(connections, subscriptions) <= connectionsAlways {
		return 0
	}
	return float64(m.otherBytes.Load()+int64(connections)*connectionBytes) / float64(m.LimitBytes)
}

// MayStay reports whether a caller may keep one more connection open, for a watch or for later requests.
// If not, the protocol closes the connection after its response. If so, it calls Stay.
func (c *Controller) MayStay(class Class) bool {
	return c.config.Memory.usage() < usageMax(class)
}

func usageMax(class Class) float64 {
	return [Classes]float64{Services: fullAt, Users: usersFullAt, Visitors: nearlyFullAt}[class]
}

// CheckMemory returns a definite refusal unless MayStay holds.
func (c *Controller) CheckMemory(class Class) *counter.Error {
	if c.MayStay(class) {
		return nil
	}
	return c.refuseForMemory("connections")
}

// CheckSubscription returns a definite refusal if the node has no memory for another subscription on a
// socket. open is the number of subscriptions on all sockets, because a few sockets can fill the memory.
func (c *Controller) CheckSubscription(class Class, open int) *counter.Error {
	if c.config.Memory.usageWith(open) < usageMax(class) {
		return nil
	}
	return c.refuseForMemory("subscriptions")
}

func (c *Controller) refuseForMemory(what string) *counter.Error {
	c.metrics.refusedForMemory.Inc()
	err := counter.Errorf(counter.Overloaded, "the node has no memory for more %s; nothing was changed; try again later, or try another node", what)
	err.RetryAfter = retryAfter(retrySpreadMax)
	return err
}
