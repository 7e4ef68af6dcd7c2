package httpapi

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"

	"tally/counter"
	"tally/identity"
)

// originalCall is a call to the API that emulates Tencent Cloud Chat ("the original"). That API has
// Tencent's paths, bodies and error codes, but uses Tally's backend. Every reply has status 200.
// docs/original-api.md lists the differences.
type originalCall struct{ *call }

// original adapts an originalCall handler to the route table.
func original(handle func(originalCall) *counter.Error) func(*call) *counter.Error {
	return func(c *call) *counter.Error { return handle(originalCall{c}) }
}

// Tencent Cloud Chat error codes that have no equivalent in package counter.
const (
	originalBadHTTP        = 60002 // invalid request, other than a JSON syntax error
	originalBadJSON        = 60003
	originalBadAccount     = 60004 // identifier or usersig
	originalBadAppID       = 60006
	originalTooOften       = 60007
	originalUnknownOutcome = 60008 // a time-out; the only code that does not mean "nothing was changed"
	originalNoAdmin        = 60010
	originalNoAppID        = 60012
)

// authenticate verifies the caller's UserSig. If the node verifies no UserSigs, it falls back to
// Config.Authenticate and names an anonymous caller after the "identifier" parameter.
func (c originalCall) authenticate() (identity.Principal, error) {
	parameters, err := url.ParseQuery(c.r.URL.RawQuery)
	if err != nil {
		return identity.Principal{}, counter.Errorf(counter.InvalidRequest, "the query cannot be read; encode it as application/x-www-form-urlencoded")
	}
	verify := c.handler.config.AuthenticateOriginal
	if verify == nil {
		verify = func(url.Values) (identity.Principal, error) { return c.handler.config.Authenticate(c.r.Header) }
	}
	principal, err := verify(parameters)
	if err != nil || principal.User != "" {
		return principal, err
	}
	principal.User = parameters.Get("identifier")
	if err := counter.CheckUser(principal.User); err != nil {
		return principal, err.WithParam("identifier")
	}
	return principal, nil
}

func (c originalCall) update() *counter.Error {
	fields, err := c.body.originalBody("GroupId", "GroupCounter", "Mode")
	switch {
	case err != nil:
		return err
	case fields.counters == nil:
		return missingField("GroupCounter")
	case len(fields.counters) == 0:
		return counter.Errorf(counter.InvalidRequest, "\"GroupCounter\" is empty; name at least one counter").WithParam("GroupCounter")
	case fields.mode == 0:
		return missingField("Mode")
	}
	operation := counter.Operation{Kind: fields.mode, Group: fields.group, Counters: fields.counters}
	result, err := c.propose(&counter.Mutation{Operations: []counter.Operation{operation}})
	if err != nil {
		return err
	}
	return c.replyCounters(result.Outcomes[0].Counters)
}

func (c originalCall) get() *counter.Error {
	fields, err := c.body.originalBody("GroupId", "GroupCounterKeys")
	if err != nil {
		return err
	}
	c.group = fields.group
	keys := fields.keys
	if len(keys) == 0 {
		keys = nil // clients of the original send an empty list for all keys
	}
	reading, err := c.read(keys)
	if err != nil {
		return err
	}
	if keys != nil {
		slices.SortFunc(reading.Counters, func(a, b counter.Counter) int {
			return slices.Index(keys, a.Key) - slices.Index(keys, b.Key)
		})
	}
	return c.replyCounters(reading.Counters)
}

func (c originalCall) delete() *counter.Error {
	fields, err := c.body.originalBody("GroupId", "GroupCounterKeys")
	if err != nil {
		return err
	}
	if fields.keys != nil && len(fields.keys) == 0 {
		// A client that computed an empty list does not want to delete every counter.
		return counter.Errorf(counter.InvalidRequest, "\"GroupCounterKeys\" is empty; name at least one key, or leave the field out to delete all counters").WithParam("GroupCounterKeys")
	}
	operation := counter.Operation{Kind: counter.Delete, Group: fields.group, Keys: fields.keys, All: fields.keys == nil}
	if _, err := c.propose(&counter.Mutation{Operations: []counter.Operation{operation}}); err != nil {
		return err
	}
	c.out = appendOriginalStatus(c.out, "OK", "", 0)
	c.out = append(c.out, "}\n"...)
	return c.replyJSON()
}

func (c originalCall) replyCounters(counters []counter.Counter) *counter.Error {
	c.out = appendOriginalStatus(c.out, "OK", "", 0)
	c.out = append(c.out, `,"GroupCounter":[`...)
	for i, one := range counters {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		c.out = append(c.out, `{"Key":`...)
		c.out = appendString(c.out, one.Key)
		c.out = append(c.out, `,"Value":`...)
		c.out = strconv.AppendInt(c.out, one.Value, 10)
		c.out = append(c.out, '}')
	}
	c.out = append(c.out, "]}\n"...)
	return c.replyJSON()
}

// replyError sends e in Tencent's format, with status 200. The metrics record the error's usual
// HTTP status instead, so that failures remain visible.
func (c originalCall) replyError(e *counter.Error) {
	c.out = appendOriginalStatus(c.out[:0], "FAIL", e.Error(), c.errorCode(e))
	c.out = append(c.out, "}\n"...)
	_ = c.reply(http.StatusOK, jsonType)
	c.status = e.Code.Info().Status
}

// appendOriginalStatus appends the three fields that every reply begins with.
func appendOriginalStatus(out []byte, status, info string, code int) []byte {
	out = append(out, `{"ActionStatus":"`...)
	out = append(out, status...)
	out = append(out, `","ErrorInfo":`...)
	out = appendString(out, info)
	out = append(out, `,"ErrorCode":`...)
	return strconv.AppendInt(out, int64(code), 10)
}

// errorCode returns the Tencent error code that is closest in meaning to e.
func (c originalCall) errorCode(e *counter.Error) int {
	if !e.Definite() {
		return originalUnknownOutcome
	}
	switch e.Code {
	case counter.Unauthenticated:
		return c.credentialsCode(e.Param)
	case counter.Forbidden:
		if e.Param == "Origin" || e.Param == "Authorization" {
			break // the origin or token is at fault, not the caller's role
		}
		return originalNoAdmin
	case counter.BodyTooLarge:
		return originalBadHTTP
	case counter.RateLimited:
		return originalTooOften
	case counter.InvalidRequest:
		if c.body.notJSON {
			return originalBadJSON
		}
	}
	if code := e.Code.Info().ErrorCode; code != 0 {
		return code
	}
	return counter.InvalidRequest.Info().ErrorCode
}

// credentialsCode returns the code for the query parameter that is wrong.
func (c originalCall) credentialsCode(param string) int {
	switch {
	case param != "sdkappid":
		return originalBadAccount
	case c.r.URL.Query().Get("sdkappid") == "":
		return originalNoAppID
	}
	return originalBadAppID
}

// originalFields are the fields of Tencent's request bodies. Each route takes some of them.
type originalFields struct {
	group    string
	counters []counter.Counter
	keys     []string // nil if the field is absent
	mode     counter.Kind
}

// originalBody reads a body that has only fields from known. GroupId is required.
func (b *body) originalBody(known ...string) (fields originalFields, err *counter.Error) {
	if err := b.checkJSON(); err != nil {
		return fields, err
	}
	groupGiven := false
	err = b.object(func(name []byte) (err *counter.Error) {
		field := string(name)
		if !slices.Contains(known, field) {
			return unknownField(name, known...)
		}
		switch field {
		case "GroupId":
			groupGiven = true
			fields.group, err = b.text(field)
		case "GroupCounter":
			fields.counters, err = b.originalCounters()
		case "GroupCounterKeys":
			fields.keys, err = b.distinctKeys(field)
		case "Mode":
			fields.mode, err = b.originalMode()
		}
		return err
	})
	if err == nil && !groupGiven {
		err = missingField("GroupId")
	}
	return fields, err
}

// checkJSON checks the syntax of the whole body first, because Tencent's API has a separate error
// code for syntax errors.
func (b *body) checkJSON() *counter.Error {
	decoder := jsontext.NewDecoder(bytes.NewReader(b.Bytes()))
	_, err := decoder.ReadValue()
	b.notJSON = err != nil
	return syntaxError(err)
}

// originalCounters reads [{"Key": "like", "Value": 5}, ...].
func (b *body) originalCounters() ([]counter.Counter, *counter.Error) {
	list := []counter.Counter{}
	err := b.elements("GroupCounter", func(int) *counter.Error {
		one, err := b.originalCounter()
		list = append(list, one)
		return err
	})
	return list, err
}

func (b *body) originalCounter() (one counter.Counter, err *counter.Error) {
	keyGiven, valueGiven := false, false
	err = b.fields("GroupCounter", "a counter", func(name []byte) (err *counter.Error) {
		switch string(name) {
		case "Key":
			keyGiven = true
			one.Key, err = b.text("Key")
		case "Value":
			valueGiven = true
			one.Value, err = b.value("Value")
		default:
			err = unknownField(name, "Key", "Value")
		}
		return err
	})
	switch {
	case err != nil:
		return one, err
	case !keyGiven:
		return one, missingField("Key")
	case !valueGiven:
		return one, missingField("Value")
	}
	return one, nil
}

func (b *body) originalMode() (counter.Kind, *counter.Error) {
	word, err := b.text("Mode")
	if err != nil {
		return 0, err
	}
	switch word {
	case "Set":
		return counter.Set, nil
	case "Increase":
		return counter.Increase, nil
	case "Decrease":
		return counter.Decrease, nil
	}
	return 0, counter.Errorf(counter.InvalidRequest, "unknown mode %s; %s", shorten(word), suggest(word, []string{"Set", "Increase", "Decrease"})).WithParam("Mode")
}
