package client

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"tally/counter"
)

// problem has the fields of an error response (RFC 9457) that the client uses.
type problem struct {
	Code         counter.Code    `json:"code"`
	Detail       string          `json:"detail"`
	Definite     *bool           `json:"definite"`
	Param        string          `json:"param"`
	Operation    *int            `json:"operation"`
	Key          string          `json:"key"`
	Value        int64           `json:"value"`
	Expires      time.Time       `json:"expires"`
	Earliest     time.Time       `json:"earliest"`
	Revision     uint64          `json:"revision"`
	ServerTimeMs int64           `json:"serverTimeMs"`
	Leader       *counter.Leader `json:"leader"`
	Removed      bool            `json:"removed"`
}

// decodeProblem decodes an error response. definite reports whether the attempt changed nothing.
func decodeProblem(header http.Header, body []byte) (_ *counter.Error, definite bool, _ error) {
	var p problem
	if err := json.Unmarshal(body, &p); err != nil {
		return nil, false, err
	}
	if p.Code == "" {
		return nil, false, errors.New("it has no code")
	}
	if p.Definite == nil { // errors of proxies can have a code, too
		return nil, false, errors.New(`the field "definite" is missing`)
	}
	var expiresMs, earliestMs int64
	if !p.Expires.IsZero() {
		expiresMs = p.Expires.UnixMilli()
	}
	if !p.Earliest.IsZero() {
		earliestMs = p.Earliest.UnixMilli()
	}
	return &counter.Error{
		Code: p.Code, Detail: p.Detail, Param: p.Param, Operation: p.Operation, Key: p.Key, Value: p.Value, ExpiresMs: expiresMs,
		Revision: p.Revision, ServerTimeMs: p.ServerTimeMs, EarliestMs: earliestMs, Leader: p.Leader, Removed: p.Removed,
		RetryAfter: retryAfter(header),
		Replayed:   header.Get("Idempotent-Replayed") == "true",
	}, *p.Definite, nil
}

// retryAfterMax limits the wait that a response can ask for.
const retryAfterMax = time.Hour

// retryAfter parses Retry-After in seconds (RFC 9110, 10.2.3), the form that nodes send. It returns
// 0 for anything else.
func retryAfter(header http.Header) time.Duration {
	seconds, err := strconv.ParseUint(header.Get("Retry-After"), 10, 31)
	if err != nil {
		return 0
	}
	return min(time.Duration(seconds)*time.Second, retryAfterMax)
}

// invalid returns the error of a call that was not sent because its arguments are invalid.
func invalid(err *counter.Error) error {
	return fmt.Errorf("client: %w", err)
}
