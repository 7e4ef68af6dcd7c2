package backend_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/internal/backend"
	"tally/service"
)

// recorder notes which of its methods were called.
type recorder struct {
	service.Backend // nil
	calls           []string
}

func (r *recorder) Propose(context.Context, *counter.Mutation) (counter.Result, error) {
	r.calls = append(r.calls, "Propose")
	return counter.Result{}, nil
}

func (r *recorder) ProposeAll(_ context.Context, list []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	r.calls = append(r.calls, "ProposeAll")
	return make([]counter.Result, len(list)), make([]*counter.Error, len(list))
}

// guard wraps a node, and lets no change through.
type guard struct{ *recorder }

func (guard) Propose(context.Context, *counter.Mutation) (counter.Result, error) {
	return counter.Result{}, errors.New("no")
}

func TestAdapterKeepsProposeAll(t *testing.T) {
	own := new(recorder)
	node := backend.Adapt(backend.Released{Backend: own, Logger: hclog.NewNullLogger()})
	node.ProposeAll(t.Context(), []*counter.Mutation{{}, {}})
	node.ProposeAll(t.Context(), []*counter.Mutation{{}})
	if want := []string{"ProposeAll", "Propose"}; !slices.Equal(own.calls, want) {
		t.Errorf("the calls are %v, want %v", own.calls, want)
	}
}

func TestNoChangeBypassesAWrapper(t *testing.T) {
	inner := new(recorder)
	node := backend.Adapt(backend.Released{Backend: guard{inner}, Logger: hclog.NewNullLogger()})
	_, errs := node.ProposeAll(t.Context(), []*counter.Mutation{{}, {}})
	for _, err := range errs {
		if err == nil || err.Code != counter.Internal || inner.calls != nil {
			t.Errorf("the error is %v, and the node got %v", err, inner.calls)
		}
	}
}
