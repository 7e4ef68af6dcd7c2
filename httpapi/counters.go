package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/httpapi/internal/encode"
	"tally/httpapi/internal/original"
	"tally/httpapi/internal/watching"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
	"tally/internal/state/query"
)

// The routes that read or change counters.

func (c *call) readCounters() (err *counter.Error) {
	if c.wantsLive() {
		return c.replyLive(watching.OneGroup, query.Part{Group: c.group, Keys: c.query.keys, User: c.query.user})
	}
	var reading counter.Reading
	if c.query.user == "" {
		reading, err = c.Read(c.group, c.query.keys)
	} else {
		reading, err = c.readContributions(c.query.keys, c.query.user)
	}
	if err != nil {
		return err
	}
	// The renewal of a contribution changes its expiry, but not the group's revision.
	if c.notModified(&reading) && c.query.user == "" {
		return c.reply(http.StatusNotModified, nil)
	}
	c.out = opjson.AppendReading(c.out, &reading, false, c.query.quoted)
	return c.replyJSON()
}

func (c *call) readCounter() *counter.Error {
	c.w.Header().Add("Vary", "Accept")
	if err := counter.CheckKey(c.key); err != nil {
		return err.WithParam("key")
	}
	reading, err := c.Read(c.group, []string{c.key})
	if err != nil {
		return err
	}
	if len(reading.Counters) == 0 {
		return counter.Errorf(counter.CounterNotFound, "the group %s has no counter %s; set or increase it first", hint.Shorten(c.group), hint.Shorten(c.key)).WithParam("key")
	}
	if c.notModified(&reading) {
		return c.reply(http.StatusNotModified, nil)
	}
	if decode.Prefers(c.r.Header, "text/plain") {
		c.out = strconv.AppendInt(c.out, reading.Counters[0].Value, 10)
		return c.replyText(http.StatusOK)
	}
	c.out = opjson.AppendReading(c.out, &reading, true, c.query.quoted)
	return c.replyJSON()
}

// Read returns the named counters of a group, all of them if keys is nil.
func (c *call) Read(group string, keys []string) (counter.Reading, *counter.Error) {
	reading, err := c.handler.service.Read(c.r.Context(), &c.caller, group, keys, c.query.stale)
	encode.SetQuota(c.w.Header(), reading.Quota)
	return reading, err
}

// changeGroup returns the handler of every route that applies one operation to
// one group, or to the counter, contribution or hold that the path names.
func changeGroup(kind counter.Kind) func(*call) *counter.Error {
	return func(c *call) *counter.Error {
		namesKey := strings.Contains(c.route.path, "/:key")
		m := &counter.Mutation{Operations: []counter.Operation{{Kind: kind, Group: c.group, Condition: c.condition, Contributor: c.user, Hold: c.id}}}
		o := &m.Operations[0]
		switch {
		case kind.Info().TakesKeys && namesKey:
			o.Keys = []string{c.key}
		case kind.Info().TakesKeys:
			o.Keys, o.All = c.query.keys, c.query.all
		case namesKey:
			o.Counters = []counter.Counter{{Key: c.key, Value: 1}}
		}
		if err := c.decodeChange(o); err != nil {
			return err
		}
		result, err := c.Propose(m)
		switch {
		case err != nil:
			return err
		case kind.Info().Contributes:
			c.out = opjson.AppendContribution(c.out, &result, o, c.query.quoted)
		default:
			c.out = opjson.AppendChange(c.out, &result, o, namesKey, c.query.quoted)
		}
		return c.replyJSON()
	}
}

func (c *call) batchOperations() ([]counter.Operation, *counter.Error) {
	operationsMax := c.handler.service.OperationsMax(&c.caller)
	if operations := decode.CompactBatch(c.body.String(), operationsMax); operations != nil {
		return operations, nil
	}
	_, isBare := c.bareBody()
	operations, err := c.body.BatchBody(operationsMax)
	if err != nil && isBare {
		err.Detail += `; a batch looks like {"operations":[{"op":"increase","group":"room","counters":{"likes":1}}]}`
	}
	return operations, err
}

func (c *call) checkBatch() *counter.Error {
	operations, err := c.batchOperations()
	if err != nil {
		return err
	}
	if err := c.handler.service.Check(&c.caller, &counter.Mutation{Operations: operations, Batch: true}); err != nil {
		return err
	}
	c.out = append(c.out, "{}\n"...)
	return c.replyJSON()
}

func (c *call) batch() *counter.Error {
	operations, err := c.batchOperations()
	if err != nil {
		return err
	}
	c.items = len(operations)
	result, err := c.Propose(&counter.Mutation{Operations: operations, Batch: true})
	if err != nil {
		return err
	}
	c.out = opjson.AppendBatch(c.out, &result, operations, c.query.quoted)
	return c.replyJSON()
}

// Propose applies a mutation with the request's idempotency key.
func (c *call) Propose(m *counter.Mutation) (counter.Result, *counter.Error) {
	m.IdempotencyKey = c.idempotencyKey
	result, err := c.handler.service.Change(c.r.Context(), &c.caller, m)
	encode.SetQuota(c.w.Header(), result.Quota)
	if result.Replayed {
		c.w.Header()["Idempotent-Replayed"] = []string{"true"}
	}
	return result, err
}

// originalRoute adapts a call of Tencent Cloud Chat's server API to the route table.
func originalRoute(handle func(original.Call, *decode.Body, []byte) ([]byte, *counter.Error)) func(*call) *counter.Error {
	return func(c *call) (err *counter.Error) {
		if c.out, err = handle(c, c.body, c.out); err != nil {
			return err
		}
		return c.replyJSON()
	}
}
