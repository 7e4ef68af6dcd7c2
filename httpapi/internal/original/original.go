// Package original emulates the server API of Tencent Cloud Chat ("the original"). It has Tencent's
// bodies and error codes, but uses Tally's backend. Every reply has status 200.
// docs/using/tencent.md lists the differences.
package original

import (
	"net/http"
	"net/url"
	"slices"

	"tally/counter"
	"tally/httpapi/internal/decode"
	"tally/internal/access/identity"
	"tally/internal/encoding/hint"
	"tally/internal/encoding/opjson"
)

// Call is a request of an admitted caller.
type Call interface {
	Propose(*counter.Mutation) (counter.Result, *counter.Error)
	// Read returns all counters of the group if keys is nil.
	Read(group string, keys []string) (counter.Reading, *counter.Error)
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

// Authenticate verifies the caller's UserSig. If the node verifies no UserSigs, it falls back to
// byHeader and names an anonymous caller after the "identifier" parameter.
func Authenticate(r *http.Request, verify func(url.Values) (identity.Principal, error), byHeader func(http.Header) (identity.Principal, error)) (identity.Principal, error) {
	parameters, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return identity.Principal{}, counter.Errorf(counter.InvalidRequest, "the query cannot be read; encode it as application/x-www-form-urlencoded")
	}
	if verify == nil {
		verify = func(url.Values) (identity.Principal, error) { return byHeader(r.Header) }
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

// Update answers update_group_counter. Like Get and Delete, it appends the reply to out.
func Update(c Call, b *decode.Body, out []byte) ([]byte, *counter.Error) {
	var operation counter.Operation
	err := originalBody(b, &operation.Group,
		decode.Required("GroupCounter", &operation.Counters, func(param string) ([]counter.Counter, *counter.Error) { return originalCounters(b, param) }),
		decode.Optional("Mode", &operation.Kind, func(param string) (counter.Kind, *counter.Error) { return originalMode(b, param) }))
	switch {
	case err != nil:
		return out, err
	case len(operation.Counters) == 0:
		return out, counter.Errorf(counter.InvalidRequest, "\"GroupCounter\" is empty; name at least one counter").WithParam("GroupCounter")
	case operation.Kind == 0:
		return out, opjson.MissingField("Mode")
	}
	result, err := c.Propose(&counter.Mutation{Operations: []counter.Operation{operation}})
	if err != nil {
		return out, err
	}
	return appendGroupCounter(out, result.Outcomes[0].Counters), nil
}

// Get answers get_group_counter.
func Get(c Call, b *decode.Body, out []byte) ([]byte, *counter.Error) {
	group, keys, err := keysBody(b)
	if err != nil {
		return out, err
	}
	if len(keys) == 0 {
		keys = nil // clients of the original send an empty list for all keys
	}
	reading, err := c.Read(group, keys)
	if err != nil {
		return out, err
	}
	if keys != nil {
		slices.SortFunc(reading.Counters, func(a, b counter.Counter) int {
			return slices.Index(keys, a.Key) - slices.Index(keys, b.Key)
		})
	}
	return appendGroupCounter(out, reading.Counters), nil
}

// Delete answers delete_group_counter.
func Delete(c Call, b *decode.Body, out []byte) ([]byte, *counter.Error) {
	group, keys, err := keysBody(b)
	if err != nil {
		return out, err
	}
	if keys != nil && len(keys) == 0 {
		// A client that computed an empty list does not want to delete every counter.
		return out, counter.Errorf(counter.InvalidRequest, "\"GroupCounterKeys\" is empty; name at least one key").WithParam("GroupCounterKeys")
	}
	operation := counter.Operation{Kind: counter.Delete, Group: group, Keys: keys, All: keys == nil}
	if _, err := c.Propose(&counter.Mutation{Operations: []counter.Operation{operation}}); err != nil {
		return out, err
	}
	return append(appendOriginalStatus(out, "OK", "", 0), "}\n"...), nil
}

func appendGroupCounter(out []byte, counters []counter.Counter) []byte {
	out = appendOriginalStatus(out, "OK", "", 0)
	out = append(out, `,"GroupCounter":[`...)
	for _, one := range counters {
		out = opjson.AppendString(append(opjson.Comma(out), `{"Key":`...), one.Key)
		out = opjson.AppendNumberField(out, "Value", one.Value)
		out = append(out, '}')
	}
	return append(out, "]}\n"...)
}

// AppendError appends e in Tencent's format. b and u are the body and the URL of the request.
func AppendError(out []byte, e *counter.Error, b *decode.Body, u *url.URL) []byte {
	return append(appendOriginalStatus(out, "FAIL", e.Error(), errorCode(e, b, u)), "}\n"...)
}

// appendOriginalStatus appends the three fields that every reply begins with.
func appendOriginalStatus(out []byte, status, info string, code int) []byte {
	out = opjson.AppendString(append(out, `{"ActionStatus":`...), status)
	out = opjson.AppendString(append(out, `,"ErrorInfo":`...), info)
	return opjson.AppendNumberField(out, "ErrorCode", code)
}

// errorCode returns the Tencent error code that is closest in meaning to e.
func errorCode(e *counter.Error, b *decode.Body, u *url.URL) int {
	if !e.Definite() {
		return originalUnknownOutcome
	}
	switch e.Code {
	case counter.Unauthenticated:
		return credentialsCode(e.Param, u)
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
		if b.NotJSON {
			return originalBadJSON
		}
	}
	if code := e.Code.Info().ErrorCode; code != 0 {
		return code
	}
	return counter.InvalidRequest.Info().ErrorCode
}

// credentialsCode returns the code for the query parameter that is wrong.
func credentialsCode(param string, u *url.URL) int {
	switch {
	case param != "sdkappid":
		return originalBadAccount
	case u.Query().Get("sdkappid") == "":
		return originalNoAppID
	}
	return originalBadAppID
}

// originalBody reads a body with GroupId, which is required, and other fields.
func originalBody(b *decode.Body, group *string, others ...decode.Field) *counter.Error {
	if err := b.CheckJSON(); err != nil {
		return err
	}
	return b.Record(slices.Insert(others, 0, decode.Required("GroupId", group, b.Text))...)
}

// keysBody reads the body of Get and Delete. keys is nil if the field is absent.
func keysBody(b *decode.Body) (group string, keys []string, err *counter.Error) {
	readKeys := func(param string) ([]string, *counter.Error) {
		if b.PeekKind() == 'n' { // the usual advice would not say that a delete then removes everything
			return nil, counter.Errorf(counter.InvalidRequest, "%q is null; name the keys, or leave it out for all counters", param).WithParam(param)
		}
		return b.DistinctKeys(param)
	}
	err = originalBody(b, &group, decode.Optional("GroupCounterKeys", &keys, readKeys))
	return group, keys, err
}

// originalCounters reads [{"Key": "like", "Value": 5}, ...].
func originalCounters(b *decode.Body, param string) (list []counter.Counter, err *counter.Error) {
	value := func(param string) (int64, *counter.Error) { return b.Value(param) }
	err = b.Elements(param, func(i int) *counter.Error {
		list = append(list, counter.Counter{})
		return b.InnerRecord(param, "a counter", decode.Required("Key", &list[i].Key, b.Text), decode.Required("Value", &list[i].Value, value))
	})
	return list, err
}

func originalMode(b *decode.Body, param string) (counter.Kind, *counter.Error) {
	word, err := b.Text(param)
	if kind, known := modes[word]; known || err != nil {
		return kind, err
	}
	return 0, counter.Errorf(counter.InvalidRequest, "unknown mode %s; %s", hint.Shorten(word), hint.List([]string{"Set", "Increase", "Decrease"})).WithParam(param)
}

var modes = map[string]counter.Kind{"Set": counter.Set, "Increase": counter.Increase, "Decrease": counter.Decrease}
