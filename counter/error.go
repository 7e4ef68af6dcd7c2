package counter

import (
	"fmt"
	"slices"
	"time"
)

// Code identifies an error of the API. It implements error, so that
// errors.Is(err, counter.OutOfRange) works in clients and in the server.
type Code string

// Error returns the code as text, such as "out_of_range".
func (c Code) Error() string { return string(c) }

// The complete list of error codes. Clients compare these strings, so never rename them.
const (
	InvalidRequest        Code = "invalid_request"
	InvalidValue          Code = "invalid_value"
	InvalidKey            Code = "invalid_key"
	InvalidGroup          Code = "invalid_group"
	Unauthenticated       Code = "unauthenticated"
	Forbidden             Code = "forbidden"
	Banned                Code = "banned"
	UnsupportedGroup      Code = "unsupported_group"
	RouteNotFound         Code = "route_not_found"
	CounterNotFound       Code = "counter_not_found"
	HoldNotFound          Code = "hold_not_found"
	RankingNotFound       Code = "ranking_not_found"
	MethodNotAllowed      Code = "method_not_allowed"
	WrongHost             Code = "wrong_host"
	WrongCluster          Code = "wrong_cluster"
	BodyTooLarge          Code = "body_too_large"
	UnsupportedMediaType  Code = "unsupported_media_type"
	OutOfRange            Code = "out_of_range"
	OutOfBounds           Code = "out_of_bounds"
	AlreadyApplied        Code = "already_applied"
	ConditionFailed       Code = "condition_failed"
	GroupClosed           Code = "group_closed"
	HoldConfirmed         Code = "hold_confirmed"
	CounterInUse          Code = "counter_in_use"
	TooManyCounters       Code = "too_many_counters"
	TooManyContributors   Code = "too_many_contributors"
	TooManyRankings       Code = "too_many_rankings"
	StateFull             Code = "state_full"
	RevisionMismatch      Code = "revision_mismatch"
	PositionTooOld        Code = "position_too_old"
	UpgradeNeeded         Code = "upgrade_needed"
	IdempotencyKeyReused  Code = "idempotency_key_reused"
	IdempotencyKeyExpired Code = "idempotency_key_expired"
	RateLimited           Code = "rate_limited"
	NoLeader              Code = "no_leader"
	NotLeader             Code = "not_leader"
	Overloaded            Code = "overloaded"
	TooManyWatchers       Code = "too_many_watchers"
	RankingNotReady       Code = "ranking_not_ready"
	ShuttingDown          Code = "shutting_down"
	OutcomeUnknown        Code = "outcome_unknown"
	DiskFull              Code = "disk_full"
	Internal              Code = "internal"
)

// CodeInfo describes an error code.
type CodeInfo struct {
	Code Code
	// Title is a fixed, human-readable summary of the error.
	Title string
	// Status is the HTTP status.
	Status int
	// ErrorCode is the number of the equivalent error in Tencent Cloud Chat, or 0 if there is none.
	ErrorCode int
	// Definite means that this attempt changed nothing. Otherwise the attempt may have changed
	// something. Definite says nothing about earlier attempts of the same request.
	Definite bool
}

// Codes returns all error codes in the order of the documentation.
func Codes() []CodeInfo { return slices.Clone(codes) }

var codes = []CodeInfo{
	{InvalidRequest, "The request is invalid.", 400, 10004, true},
	{InvalidValue, "A value is not a 64-bit integer.", 400, 10004, true},
	{InvalidKey, "A counter key is invalid.", 400, 10004, true},
	{InvalidGroup, "The group ID is invalid.", 400, 10015, true},
	{Unauthenticated, "The token is missing, invalid or expired.", 401, 0, true},
	{Forbidden, "The caller may not do this.", 403, 10007, true},
	{Banned, "The user is banned from writing.", 403, 10007, true},
	{UnsupportedGroup, "Counters are disabled for this group.", 403, 10007, true},
	{RouteNotFound, "There is nothing at this path.", 404, 0, true},
	{CounterNotFound, "The counter does not exist.", 404, 0, true},
	{HoldNotFound, "The hold does not exist.", 404, 0, true},
	{RankingNotFound, "The ranking does not exist.", 404, 0, true},
	{MethodNotAllowed, "The path does not support this method.", 405, 0, true},
	{WrongHost, "The node does not serve this host name.", 421, 10007, true},
	{WrongCluster, "The node belongs to another cluster.", 421, 10002, true},
	{BodyTooLarge, "The body is too large.", 413, 0, true},
	{UnsupportedMediaType, "The content type of the body is not supported.", 415, 0, true},
	{OutOfRange, "The result would not fit a 64-bit integer.", 409, 10004, true},
	{OutOfBounds, "A value would be outside the bounds of the request.", 409, 0, true},
	{AlreadyApplied, "A change with this ID was applied before.", 409, 0, true},
	{ConditionFailed, "A condition of the batch is not met.", 409, 0, true},
	{GroupClosed, "The group is closed to this write.", 409, 0, true},
	{HoldConfirmed, "A hold with this ID was confirmed recently.", 409, 0, true},
	{CounterInUse, "The counter includes holds or contributions.", 409, 10004, true},
	{TooManyCounters, "The group would hold more than 20 counters.", 409, 10063, true},
	{TooManyContributors, "The counter would have too many contributors.", 409, 0, true},
	{TooManyRankings, "The cluster would have too many rankings.", 409, 0, true},
	{StateFull, "The cluster has no room for more counters.", 409, 10063, true},
	{RevisionMismatch, "The group is not at the expected revision.", 412, 0, true},
	{PositionTooOld, "Some changes after this cursor are no longer available.", 410, 0, true},
	{UpgradeNeeded, "This feature needs a higher cluster level.", 409, 0, true},
	{IdempotencyKeyReused, "The idempotency key belongs to another request.", 422, 0, true},
	{IdempotencyKeyExpired, "The idempotency key is too old or from the future.", 422, 0, true},
	{RateLimited, "The rate limit is exceeded.", 429, 2996, true},
	{NoLeader, "The cluster has no leader at the moment.", 503, 10002, true},
	{NotLeader, "The node is not the leader.", 503, 10002, true},
	{Overloaded, "The node is overloaded or temporarily unavailable.", 503, 10002, true},
	{TooManyWatchers, "The node has too many watchers.", 503, 10002, true},
	{RankingNotReady, "The node is still building the ranking.", 503, 0, true},
	{ShuttingDown, "The node is shutting down.", 503, 10002, true},
	{OutcomeUnknown, "The change may or may not have been made.", 504, 10002, false},
	{DiskFull, "The disk is nearly full.", 507, 10002, true},
	{Internal, "An internal error occurred.", 500, 10002, false},
}

// Info describes the code. Unknown codes are treated as Internal, which is not definite.
func (c Code) Info() CodeInfo {
	if i := slices.IndexFunc(codes, func(info CodeInfo) bool { return info.Code == c }); i >= 0 {
		return codes[i]
	}
	return Internal.Info()
}

// Leader is the current leader and the URL at which it serves clients.
type Leader struct {
	ID  string `json:"id"`
	URL string `json:"url"`
}

// Error is one occurrence of an error. Errors produced by the state machine carry a Revision and
// are identical on every node.
type Error struct {
	Code Code
	// Detail is a human-readable explanation of what happened and what to do.
	Detail string
	// Reason tells apart causes that share a Code. It is set only on nodes, and is "" for most errors.
	Reason Reason `json:",omitempty"`
	// Param is the name of the invalid parameter, header or field, "" if there is none.
	Param string
	// Operation is the index of the failed operation in a batch. For a watch of several groups, it
	// is the index of the refused group. Otherwise it is nil.
	Operation *int
	// Key and Value are the key and the current value of the counter or contribution that was out of
	// bounds, or has failed a condition. If that was about the modRevision, only Value is set. For
	// other errors, Key is "". CounterNotFound also sets Value; see Expiry.Existing.
	Key   string
	Value int64
	// ExpiresMs is when the counter that would have crossed a bound expires, in Unix milliseconds. It is
	// 0 if that counter is missing or never expires, for other errors, and below cluster level 8.
	ExpiresMs int64
	// Revision is the log index at which the state machine refused the request. It is 0
	// if the request did not reach the state machine.
	Revision uint64
	// Leader is the current leader, nil if it is unknown or irrelevant.
	Leader *Leader
	// Removed, with NoLeader, means that the node was removed from its cluster and will never serve
	// again. The code stays NoLeader, so that all clients go on to another node.
	Removed bool
	// RetryAfter is how long to wait before a retry, 0 if waiting is unnecessary or useless.
	RetryAfter time.Duration
	// ServerTimeMs is the server's time in Unix milliseconds if an idempotency key was
	// refused, so that the client can correct its clock. Otherwise it is 0.
	ServerTimeMs int64
	// EarliestMs, with PositionTooOld for a timeline, is the time in Unix milliseconds from which the
	// history has all changes. Otherwise, or if there is no history, it is 0.
	EarliestMs int64
	// Replayed means that this error is the stored result of an earlier attempt with the same
	// idempotency key.
	Replayed bool
	// Quota is what is left of the caller's call limit, nil if the call was not counted.
	Quota *Quota
}

// Errorf returns an error with the code and a formatted detail.
func Errorf(code Code, format string, arguments ...any) *Error {
	return &Error{Code: code, Detail: fmt.Sprintf(format, arguments...)}
}

// WithParam sets e.Param and returns e.
func (e *Error) WithParam(name string) *Error {
	e.Param = name
	return e
}

// WithReason sets e.Reason and returns e.
func (e *Error) WithReason(reason Reason) *Error {
	e.Reason = reason
	return e
}

// Error returns the code and the detail.
func (e *Error) Error() string {
	if e.Detail == "" {
		return string(e.Code)
	}
	return string(e.Code) + ": " + e.Detail
}

// Is makes errors.Is(err, counter.OutOfRange) match.
func (e *Error) Is(target error) bool {
	code, ok := target.(Code)
	return ok && code == e.Code
}

// Definite reports whether it is certain that this attempt changed nothing.
func (e *Error) Definite() bool { return e.Code.Info().Definite }
