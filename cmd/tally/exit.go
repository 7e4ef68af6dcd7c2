package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"tally/client"
	"tally/cmd/internal/serve"
	"tally/counter"
	"tally/internal/launch"
	"tally/server"
)

// Exit codes, as --help lists them. "tally check" has its own. Scripts match on them:
// never renumber.
const (
	exitOK          = 0
	exitFailure     = 1  // refused or failed; nothing was changed
	exitUnknown     = 3  // the change may have been made
	exitUnreachable = 4  // no node answers, or there is no leader; nothing was changed
	exitOutput      = 5  // the command succeeded, but its result could not be written
	exitOutOfBounds = 6  // --min, --max or the held amount does not allow the change; nothing was changed
	exitRepeated    = 7  // the ID of --once is known, or the hold is confirmed; nothing was changed
	exitCondition   = 8  // a condition of a batch is not met; nothing was changed
	exitUsage       = 64 // EX_USAGE of sysexits.h; 2 is the exit code of a panic in Go
	exitInterrupted = 130
)

// exitCodes is part of the help page.
const exitCodes = `Exit codes:
  0    success
  1    refused or failed; nothing was changed
  2    crashed because of a bug; please report the output
  3    the change may or may not have been made; the message says how to find out
  4    no node answers, a proxy blocks the request, or there is no leader; nothing was changed
  5    success, but the result could not be written to standard output
  6    --min, --max or the held amount does not allow the change; nothing was changed
  7    a change with the same --once ID was already applied, or the hold is already confirmed; nothing was changed now
  8    a condition ("require") in a batch is not met; nothing was changed
  64   wrong arguments or settings
  130  interrupted by Ctrl-C
"tally check" and "tally serve" have exit codes of their own, see their help pages.
`

// usageError is a mistake in arguments or settings.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, arguments ...any) error {
	return usageError{fmt.Errorf(format, arguments...)}
}

// outputError means that a command succeeded but its result could not be written.
type outputError struct{ error }

func (e outputError) Unwrap() error { return e.error }

// keyedError is the error of a change that can be repeated with --idempotency-key.
type keyedError struct{ error }

func (e keyedError) Unwrap() error { return e.error }

// exitError ends the program with a code and without a message.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// explanation is the message for an error, and the exit code.
type explanation struct {
	text string
	next string // advice for the user, unless text includes it
	code int
}

// explain returns the message for an error.
func explain(err error, interrupted bool) explanation {
	text := strings.TrimPrefix(err.Error(), "client: ")
	var code exitError
	var refusal *counter.Error
	switch {
	case errors.As(err, &code):
		return explanation{code: int(code)}
	case errors.Is(err, counter.OutcomeUnknown) && errors.As(err, new(clusterError)):
		return explanation{text, "Find out whether the change to the cluster was made: tally status", exitUnknown}
	case errors.Is(err, counter.OutcomeUnknown) && errors.As(err, &refusal) && refusal.Param != "": // the key is of no more use, and the text says what to do
		return explanation{text, "", exitUnknown}
	case errors.Is(err, counter.OutcomeUnknown) && !errors.As(err, new(keyedError)):
		return explanation{text, "", exitUnknown}
	case errors.Is(err, counter.OutcomeUnknown):
		return explanation{text, "Repeat the command with --idempotency-key and that key; the change is applied only once.", exitUnknown}
	case errors.Is(err, counter.IdempotencyKeyExpired), errors.Is(err, counter.IdempotencyKeyReused):
		return explanation{text, "Read the counters first. If the change was not made, repeat it without that key.", exitUnknown}
	case errors.Is(err, server.ErrUnfinished):
		return explanation{text, "Fix the cause and start the node, which then finishes moving the files into place in its data directory. Then check its members: tally status", exitUnknown}
	case errors.As(err, new(outputError)):
		return explanation{"the command succeeded, but its result could not be written: " + text, "", exitOutput}
	case interrupted && errors.Is(err, context.Canceled):
		return explanation{"interrupted", "", exitInterrupted}
	case errors.As(err, new(usageError)), errors.As(err, new(serve.UsageError)):
		return explanation{text, "", exitUsage}
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return explanation{text, "If the nodes' certificates come from your own CA, pass the CA certificate with --ca-file or TALLY_CA_FILE.", exitUnreachable}
	case errors.Is(err, client.ErrUnreachable) && errors.As(err, &refusal): // a node answers, but knows no members
		return explanation{refusal.Detail, "To wait until the cluster has formed: tally wait", exitUnreachable}
	case errors.Is(err, client.ErrUnreachable) && errors.Is(err, context.DeadlineExceeded):
		return explanation{text, startOne + "\nOn a slow link, allow more time, such as --timeout 30s.", exitUnreachable}
	case errors.Is(err, client.ErrUnreachable):
		return explanation{text, startOne, exitUnreachable}
	case errors.Is(err, launch.ErrPortInUse):
		return explanation{text, "If a cluster is already running, use it: tally status. Otherwise choose other ports: tally demo --http-port 0", exitFailure}
	}
	return explainCode(err, text)
}

const startOne = `Set the address of a node with --endpoints host:port or TALLY_ENDPOINTS. If a proxy answered instead, such as with status 403, the nodes may be running: check the proxy.
If the nodes use TLS with your own CA, also pass --ca-file or set TALLY_CA_FILE.
To try Tally without a cluster, run "tally demo".`

// explainCode adds advice for the API error code of err.
func explainCode(err error, text string) explanation {
	e := explanation{text, "", exitFailure}
	switch {
	case errors.Is(err, counter.Unauthenticated):
		e.next = "The cluster requires a valid token. Pass it in a file with --token-file, or in TALLY_TOKEN.\n" +
			"Create one with: tally token --secret-file FILE --user NAME --role ROLE > token\n" +
			"Commands about the cluster, such as status and backup, need the role admin."
	case errors.Is(err, counter.Forbidden):
		e.next = "Use a token whose role and permissions allow this command. To create one, see: tally token --help"
	case errors.Is(err, counter.NoLeader), errors.Is(err, counter.NotLeader):
		e.code = exitUnreachable
		e.next = "Find out which members are missing: tally status"
		if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Removed {
			e.next = "Stop the removed node, and pass the address of a current member to --endpoints."
		}
	case errors.Is(err, counter.OutOfBounds):
		e.code = exitOutOfBounds
	case errors.Is(err, counter.AlreadyApplied), errors.Is(err, counter.HoldConfirmed):
		e.code = exitRepeated
	case errors.Is(err, counter.ConditionFailed):
		e.code = exitCondition
	case errors.Is(err, counter.RevisionMismatch):
		e.next = "To read the group with its modRevision: tally get GROUP -o json"
	case errors.Is(err, counter.RankingNotReady):
		e.next = "Repeat the command later, or with a longer --timeout."
	case errors.Is(err, counter.RateLimited):
		e.next = "The rate limit applies to each user. Tokens with the role service have no rate limit."
	case errors.Is(err, context.DeadlineExceeded):
		e.next = "The request took longer than --timeout. Find out which members are missing: tally status"
	}
	return e
}
