package server

import (
	"tally/fsm"
	"tally/httpapi"
)

// Between holds test hooks that wrap the interfaces between a node's components. Nil hooks are
// ignored.
type Between struct {
	Backend   func(httpapi.Backend) httpapi.Backend // what the HTTP API calls
	Publisher func(fsm.Publisher) fsm.Publisher     // receives events
}

func between[T any](wrap func(T) T, part T) T {
	if wrap == nil {
		return part
	}
	return wrap(part)
}
