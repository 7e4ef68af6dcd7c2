package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// correctedBytesMax is the size of the largest body that an error repeats in its right form.
const correctedBytesMax = 256

// amountField returns the field of the body that has the amount, or "" if the route needs none.
func (rt *route) amountField() string {
	switch rt.name {
	case "setCounter", "increaseCounter", "decreaseCounter", "contribute", "increaseContribution":
		return "value"
	case "setCounters", "increaseCounters", "decreaseCounters":
		return "counters"
	}
	return ""
}

// withBodyExample adds the right body to the error of a request that has its amount in another
// place or form. It leaves the errors of routes without an amount as they are.
func (c *call) withBodyExample(err *counter.Error, sent string) *counter.Error {
	amount, notInteger := strconv.ParseInt(strings.TrimSpace(sent), 10, 64)
	if notInteger != nil {
		amount = 1
	}
	switch c.route.amountField() {
	case "value":
		err.Detail += fmt.Sprintf(`; the amount belongs in a JSON body such as {"value":%d}`, amount)
	case "counters":
		err.Detail += fmt.Sprintf(`; the amounts belong in a JSON body such as {"counters":{"likes":%d}}`, amount)
	}
	return err
}

// correctedBody returns the right form of an object that lacks its amount field, such as {"likes":5}
// or {"max":5}. It returns nil rather than drop a field, because the example would do something else.
func (c *call) correctedBody(sent []byte, kind counter.Kind) map[string]any {
	var fields map[string]json.RawMessage
	if len(sent) > correctedBytesMax || json.Unmarshal(sent, &fields) != nil {
		return nil
	}
	body, amounts := map[string]any{}, map[string]int64{}
	amount := int64(1)
	for name, value := range fields {
		if slices.Contains(kind.Options(), name) {
			body[name] = value
			continue
		}
		if resemblesField(name) || json.Unmarshal(value, &amount) != nil {
			return nil
		}
		amounts[name] = amount
	}
	switch field := c.route.amountField(); {
	case field == "value" && len(amounts) <= 1:
		body[field] = amount
	case field == "counters" && len(amounts) == 0:
		body[field] = map[string]int64{"likes": amount}
	case field == "counters":
		body[field] = amounts
	default:
		return nil
	}
	return body
}

// resemblesField reports whether name is a field of any change, or a misspelling of one.
func resemblesField(name string) bool {
	fields := append(counter.Kind(0).Options(), "value", "counters", "once")
	return slices.ContainsFunc(fields, func(field string) bool { return hint.IsTypo(name, field) })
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
	sent, isEmpty := c.body.Bytes(), c.body.IsEmptyObject()
	err := c.body.Change(o)
	switch {
	case err == nil:
		return nil
	case isEmpty && c.route.body == optionalBody:
		// {} is not taken for no body, because an unset variable produces it, too.
		err.Detail += withoutBodyAdvice(o.Kind)
	case isBare:
		return c.withBodyExample(err, text)
	case err.Code == counter.InvalidRequest && err.Param == "idempotencyKey":
		err.Detail += "; an idempotency key belongs in the header Idempotency-Key"
	case err.Code == counter.InvalidRequest && err.Param == "user":
		err.Detail += "; to count each user once, PUT to /v1/groups/GROUP/counters/KEY/contributions/USER"
	case err.Code == counter.InvalidRequest && !slices.Contains(o.Kind.Options(), err.Param):
		if body := c.correctedBody(sent, o.Kind); body != nil {
			example, _ := json.Marshal(body) // it has only integers and valid JSON
			err.Detail += "; send a body such as " + string(example)
		}
	}
	return err
}

// withoutBodyAdvice says what an operation does if its optional body is left out.
func withoutBodyAdvice(kind counter.Kind) string {
	if kind == counter.Confirm {
		return "; to confirm the whole hold, send no body, or null instead of {}"
	}
	return `; send a body such as {"value":1}; for an amount of 1, you can also send no body, or null instead of {}`
}

// explainQuery adds an example to the error about a query parameter that is meant as the amount.
func (c *call) explainQuery(err *counter.Error) *counter.Error {
	if c.route.class != mutates || !slices.Contains([]string{"value", "amount", "by", "delta", "count", "n"}, err.Param) {
		return err
	}
	unknown := counter.Errorf(counter.InvalidRequest, "unknown query parameter %q", err.Param).WithParam(err.Param)
	return c.withBodyExample(unknown, c.r.URL.Query().Get(err.Param))
}
