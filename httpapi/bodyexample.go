package httpapi

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
)

// withBodyExample adds the right body to the error of a request that has its amount in another
// place or form. It leaves the errors of routes without an amount as they are.
func (c *call) withBodyExample(err *counter.Error, sent string) *counter.Error {
	amount, notInteger := strconv.ParseInt(strings.TrimSpace(sent), 10, 64)
	if notInteger != nil {
		amount = 1
	}
	switch c.route.name {
	case "setCounter", "increaseCounter", "decreaseCounter", "contribute", "increaseContribution":
		err.Detail += fmt.Sprintf(`; the amount belongs in a JSON body such as {"value":%d}`, amount)
	case "setCounters", "increaseCounters", "decreaseCounters":
		err.Detail += fmt.Sprintf(`; the amounts belong in a JSON body such as {"counters":{"likes":%d}}`, amount)
	}
	return err
}

// bareBody returns the text of a body that is not a JSON object, such as 5 or value=5. Call it
// before decoding, which consumes the body.
func (c *call) bareBody() (text string, isBare bool) {
	if bytes.HasPrefix(bytes.TrimSpace(c.body.Bytes()), []byte("{")) {
		return "", false
	}
	return strings.TrimPrefix(c.body.String(), "value="), true
}

// explainBody adds an example to the error about a body that was not decoded yet, if it is bare.
func (c *call) explainBody(err *counter.Error) *counter.Error {
	if err == nil || err.Param == "Content-Encoding" {
		return err
	}
	if text, isBare := c.bareBody(); isBare {
		return c.withBodyExample(err, text)
	}
	return err
}

// decodeChange reads the body into an operation.
func (c *call) decodeChange(o *counter.Operation) *counter.Error {
	text, isBare := c.bareBody()
	err := c.body.Change(o)
	switch {
	case err == nil:
		return nil
	case isBare:
		return c.withBodyExample(err, text)
	case err.Code == counter.InvalidRequest && err.Param == "idempotencyKey":
		err.Detail += "; an idempotency key belongs in the header Idempotency-Key"
	case err.Code == counter.InvalidRequest && err.Param == "user":
		err.Detail += "; to count each user once, PUT to /v1/groups/GROUP/counters/KEY/contributions/USER"
	}
	return err
}

// explainQuery adds an example to the error about a query parameter that is meant as the amount.
func (c *call) explainQuery(err *counter.Error) *counter.Error {
	if c.route.class != mutates || !slices.Contains([]string{"value", "amount", "by", "delta", "count", "n"}, err.Param) {
		return err
	}
	unknown := counter.Errorf(counter.InvalidRequest, "unknown query parameter %q", err.Param).WithParam(err.Param)
	return c.withBodyExample(unknown, c.r.URL.Query().Get(err.Param))
}
