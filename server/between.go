package server

import (
	"tally/cluster"
	"tally/fsm"
	"tally/httpapi"
	"tally/internal/archive"
)

// Between holds test hooks that wrap the interfaces between a node's components. Nil hooks are
// ignored.
type Between struct {
	Backend   func(httpapi.Backend) httpapi.Backend // what the APIs call
	Publisher func(fsm.Publisher) fsm.Publisher     // receives events
	Archive   func(archive.Store) archive.Store     // the directory or the bucket
}

func between[T any](wrap func(T) T, part T) T {
	if wrap == nil {
		return part
	}
	return wrap(part)
}

// hookedBackend is a backend that Between may have wrapped. Methods that httpapi.Backend lacks come
// from the node, because it is embedded deeper.
type hookedBackend struct {
	httpapi.Backend
	unhooked
}

type unhooked struct{ *cluster.Node }
