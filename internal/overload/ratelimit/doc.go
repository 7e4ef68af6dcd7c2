// Package ratelimit limits the calls of each user with a sliding log: at most CallsMax calls in any
// Window, by default 20 in 5 seconds.
//
// The leader calls Admit before it proposes a mutation. Every node calls Note for each limited
// mutation in the log. So a new leader knows the recent calls, and users get no additional calls
// when the leader changes:
//
//	leader:     Admit -> stamp with Verdict.AtMs -> propose -> Note when applied
//	                                                        -> Return when it definitely failed
//	follower:                                                  Note when applied
//	new leader: apply the log up to the first command of its term -> BeginTerm -> Admit
//
// Admit counts the call at once, so calls in flight count too. Note then only confirms the call and
// does not count it again. Reads have a separate limiter that uses only Admit.
//
// Times are in Unix milliseconds. A time earlier than the latest time seen is treated as the latest
// time. A call at t counts during the half-open interval [t, t+Window), and any such interval
// contains at most CallsMax calls.
//
// The package does not read a clock or start goroutines. It has no notion of exempt users, so do
// not pass it their calls. Idle users are removed gradually, a few with each call.
package ratelimit
