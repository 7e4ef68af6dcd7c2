package surge

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"tally/bench/internal/offer"
	"tally/bench/internal/rig"
)

// A driver makes the calls of a plan.
type driver struct {
	pids   []int // empty if this process makes the calls
	follow func(offer.Plan) (offer.Result, error)
}

// localDriver makes the calls in this process.
func localDriver(ctx context.Context, call offer.Call) driver {
	return driver{follow: func(plan offer.Plan) (offer.Result, error) { return offer.Run(ctx, plan, call), nil }}
}

// withDriver starts the subject's driver, and calls use when it is ready.
func (p *trial) withDriver(ctx context.Context, argument string, use func(driver) error) error {
	child, err := rig.StartChild(ctx, slices.Concat(p.subject.apart(p.subject.driver...), []string{argument})...)
	if err != nil {
		return err
	}
	follow := func(plan offer.Plan) (result offer.Result, err error) {
		err = errors.Join(child.Send(plan), child.Receive(&result))
		return result, err
	}
	if err = child.Receive(new(string)); err == nil {
		err = use(driver{pids: []int{child.Process.Pid}, follow: follow})
	}
	return errors.Join(err, child.Close())
}

// withCallers is withDriver for callers of Tally.
func (p *trial) withCallers(ctx context.Context, callers offer.Callers, use func(driver) error) error {
	argument, err := json.Marshal(callers)
	if err != nil {
		return err
	}
	return p.withDriver(ctx, string(argument), use)
}
