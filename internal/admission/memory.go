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
	closeNewInCrowdAt = 0.65 // see hasMemoryForStranger
	refuseNewUsersAt  = 0.70 // new connections of users and visitors
	refuseMoreAt      = 0.75 // their older connections too, and new ones of services
	closeNewAt        = 0.82 // all new connections, without reading from them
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
func (m *Memory) usage() float64 {
	if m == nil {
		return 0
	}
	connections := m.Connections()
	if connections <= connectionsAlways {
		return 0
	}
	return float64(m.otherBytes.Load()+int64(connections)*connectionBytes) / float64(m.LimitBytes)
}

// hasMemoryForStranger reports whether a new connection from an unknown address may stay open.
//
// In a crowd, a connection waits long for its refusal, and its successor arrives at once. Such
// connections alone would keep the memory full, and nobody would be served.
func (c *Controller) hasMemoryForStranger() bool {
	usage := c.config.Memory.usage()
	if usage < closeNewInCrowdAt {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return usage < closeNewAt && !c.isCrowdedLocked(time.Now())
}

// CheckMemory refuses a request if the node has no memory for its connection. The protocol must then
// close the connection. isNew means that no earlier request of the connection has passed this check.
func (c *Controller) CheckMemory(class Class, isNew bool) *counter.Error {
	if class == Services && !isNew {
		return nil
	}
	limit := refuseMoreAt
	if class != Services && isNew {
		limit = refuseNewUsersAt
	}
	if c.config.Memory.usage() < limit {
		return nil
	}
	c.metrics.refusedForMemory.Inc()
	err := counter.Errorf(counter.Overloaded, "the node has no memory for more connections; nothing was changed; try again later, or try another node")
	err.RetryAfter = retryAfter(retrySpreadMax)
	return err
}
