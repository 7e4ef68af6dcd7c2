package server

import (
	"context"

	"tally/cluster"
	"tally/counter"
	"tally/fsm"
	"tally/httpapi"
)

// Between holds test hooks that wrap the interfaces between a node's components. Nil hooks are
// ignored.
type Between struct {
	Backend   func(httpapi.Backend) httpapi.Backend // what the APIs call
	Publisher func(fsm.Publisher) fsm.Publisher     // receives events
}

func between[T any](wrap func(T) T, part T) T {
	if wrap == nil {
		return part
	}
	return wrap(part)
}

// hookedBackend is a backend that Between may have wrapped, with the method that it lacks.
type hookedBackend struct {
	httpapi.Backend
	node *cluster.Node
}

func (b hookedBackend) ReadGroups(ctx context.Context, caller counter.Caller, groups, keys []string, stale bool) ([]counter.Reading, error) {
	return b.node.ReadGroups(ctx, caller, groups, keys, stale)
}
