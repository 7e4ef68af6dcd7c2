package admission

import (
	"context"
	"sync/atomic"
)

// placeContext is the context of a request that holds a place.
type placeContext struct {
	context.Context
	controller *Controller
	replies    *queue
	resumed    atomic.Bool
}

type placeKey struct{}

func (p *placeContext) Value(key any) any {
	if key == (placeKey{}) {
		return p
	}
	return p.Context.Value(key)
}

// Resume waits until a request that the cluster has answered may continue. One commit wakes hundreds of
// requests, so call it before allocating anything; see waiter. It does nothing unless ctx is derived
// from Place.Context.
func Resume(ctx context.Context) {
	if p, ok := ctx.Value(placeKey{}).(*placeContext); ok {
		p.resumed.Store(true)
		p.controller.enter(context.Background(), p.replies, 1)
	}
}
