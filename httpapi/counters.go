package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"tally/counter"
	"tally/identity"
)

// The routes that read or change counters.

func (c *call) readCounters() *counter.Error {
	reading, err := c.read(c.query.keys)
	if err != nil {
		return err
	}
	c.w.Header()["Etag"] = []string{`"` + strconv.FormatUint(reading.ModRevision, 10) + `"`}
	c.out = appendReading(c.out, &reading, c.query.quoted)
	return c.replyJSON()
}

func (c *call) readCounter() *counter.Error {
	c.w.Header().Add("Vary", "Accept")
	if err := counter.CheckKey(c.key); err != nil {
		return err.WithParam("key")
	}
	reading, err := c.read([]string{c.key})
	if err != nil {
		return err
	}
	if len(reading.Counters) == 0 {
		return counter.Errorf(counter.CounterNotFound, "the group %s has no counter %s; set or increase it first", shorten(c.group), shorten(c.key)).WithParam("key")
	}
	if wantsPlainText(c.r.Header) {
		c.out = strconv.AppendInt(c.out, reading.Counters[0].Value, 10)
		return c.replyText(http.StatusOK)
	}
	c.out = appendCounterReading(c.out, &reading, c.query.quoted)
	return c.replyJSON()
}

// read asks the backend for the counters of the call's group, all of them if keys is nil.
func (c *call) read(keys []string) (counter.Reading, *counter.Error) {
	if err := c.handler.CheckGroup(c.group); err != nil {
		return counter.Reading{}, err.WithParam("group")
	}
	if err := c.principal.CheckGroup(identity.Read, c.group); err != nil {
		return counter.Reading{}, err
	}
	ctx, cancel := c.context()
	defer cancel()
	reading, err := c.handler.config.Backend.Read(ctx, c.caller, c.group, keys, c.query.stale)
	if err != nil {
		return counter.Reading{}, c.asError(err)
	}
	c.setQuota(reading.Quota)
	return reading, nil
}

// changeGroup returns the handler of every route that applies one operation to
// one group, or to the counter that the path names.
func changeGroup(kind counter.Kind) func(*call) *counter.Error {
	return func(c *call) *counter.Error {
		namesKey := strings.Contains(c.route.path, "/:key")
		operation, err := c.operation(kind, namesKey)
		if err != nil {
			return err
		}
		result, err := c.propose(&counter.Mutation{Operations: []counter.Operation{operation}})
		if err != nil {
			return err
		}
		c.out = appendChange(c.out, &result, &operation, namesKey, c.query.quoted)
		return c.replyJSON()
	}
}

// operation returns the operation that the path, the query and the body describe.
func (c *call) operation(kind counter.Kind, namesKey bool) (o counter.Operation, err *counter.Error) {
	o = counter.Operation{Kind: kind, Group: c.group, Condition: c.condition}
	switch {
	case kind.Info().TakesKeys && namesKey:
		o.Keys = []string{c.key}
	case kind.Info().TakesKeys:
		o.Keys, o.All = c.query.keys, c.query.keys == nil
	case namesKey:
		o.Counters = []counter.Counter{{Key: c.key}}
		o.Counters[0].Value, err = c.body.valueBody(&o)
	default:
		err = c.body.countersBody(&o)
	}
	return o, err
}

// operationsMax returns how many operations a batch of the caller can have.
func (c *call) operationsMax() int {
	if limit := c.handler.config.UserOperationsMax; limit > 0 && c.caller.UnderLimit() {
		return min(limit, counter.BatchOperationsMax)
	}
	return counter.BatchOperationsMax
}

func (c *call) batch() *counter.Error {
	operations := compactBatch(c.body.String(), c.operationsMax())
	if operations == nil {
		var err *counter.Error
		if operations, err = c.body.batchBody(c.operationsMax()); err != nil {
			return err
		}
	}
	result, err := c.propose(&counter.Mutation{Operations: operations, Batch: true})
	if err != nil {
		return err
	}
	c.out = appendBatch(c.out, &result, operations, c.query.quoted)
	return c.replyJSON()
}

// propose checks a mutation and asks the backend to apply it.
func (c *call) propose(m *counter.Mutation) (counter.Result, *counter.Error) {
	m.Caller, m.RequestID, m.IdempotencyKey = c.caller, c.requestID, c.idempotencyKey
	if err := c.checkMutation(m); err != nil {
		return counter.Result{}, err
	}
	if err := c.checkPermissions(m); err != nil {
		return counter.Result{}, err
	}
	ctx, cancel := c.context()
	defer cancel()
	result, err := c.handler.config.Backend.Propose(ctx, m)
	if err != nil {
		return counter.Result{}, c.asError(err)
	}
	if len(result.Outcomes) != len(m.Operations) {
		// The outcomes cannot be matched to the operations.
		c.handler.config.Logger.Error("backend returned a wrong number of outcomes", "request_id", c.requestID, "index", result.Revision, "outcomes", len(result.Outcomes), "operations", len(m.Operations))
		return counter.Result{}, internalError()
	}
	c.setQuota(result.Quota)
	if result.Replayed {
		c.w.Header()["Idempotent-Replayed"] = []string{"true"}
	}
	return result, nil
}

// checkMutation returns the error for a mutation that can never be applied, with
// the parameter that is wrong.
func (c *call) checkMutation(m *counter.Mutation) *counter.Error {
	if err := m.Check(); err != nil {
		switch err.Code {
		case counter.InvalidGroup:
			err.Param = "group"
		case counter.InvalidKey:
			err.Param = "key"
		}
		return err
	}
	if c.route.action == identity.DeleteGroups {
		return nil // a delete by prefix includes groups that Config.RefuseGroups matches
	}
	for i := range m.Operations {
		if err := c.handler.CheckGroup(m.Operations[i].Group); err != nil {
			if m.Batch {
				err.Operation = new(i)
			}
			return err.WithParam("group")
		}
	}
	return nil
}

// checkPermissions returns an error unless the caller may apply every operation.
func (c *call) checkPermissions(m *counter.Mutation) *counter.Error {
	for i := range m.Operations {
		if err := c.principal.CheckOperation(&m.Operations[i]); err != nil {
			if m.Batch {
				err.Operation = new(i)
			}
			return err
		}
	}
	return nil
}

// CheckGroup returns why the group can have no counters, nil if it can.
func (h *Handler) CheckGroup(group string) *counter.Error {
	if err := counter.CheckGroup(group); err != nil {
		return err
	}
	for _, unsupported := range h.unsupported {
		if unsupported.Match(group) {
			return counter.Errorf(counter.UnsupportedGroup, "groups like %s have no counters here (--refuse-groups); use another group", shorten(group))
		}
	}
	return nil
}
