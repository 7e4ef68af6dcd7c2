package redisapi

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/encoding/hint"
	"tally/internal/redisapi/internal/script"
)

// replyError is an error with the first word of its reply. If Redis would have executed the command,
// unsupported says what Tally lacks: the command, an option, a key or a value.
type replyError struct{ word, unsupported, text string }

func (e *replyError) Error() string { return e.text }

// describe returns the reply for an error. Its first word tells programs what to do: TRYAGAIN if
// nothing was changed and the same command may succeed later, and UNKNOWN if it may have been
// executed.
func describe(err error) (word, text string) {
	if known, ok := errors.AsType[*replyError](err); ok {
		return known.word, known.text
	}
	if raised, ok := errors.AsType[script.Failure](err); ok {
		word, text, _ = strings.Cut(string(raised), " ")
		return word, text
	}
	failure, ok := errors.AsType[*counter.Error](err)
	switch {
	case !ok:
		return "ERR", err.Error()
	case !failure.Definite():
		word = "UNKNOWN"
	case failure.Param == paramSHA:
		word = "NOSCRIPT"
	case failure.Code == counter.Unauthenticated:
		word = "NOAUTH"
	case failure.Code == counter.Forbidden:
		word = "NOPERM"
	case service.IsTemporary(failure):
		word = "TRYAGAIN"
	default:
		word = "ERR"
	}
	return word, inTermsOfRedis(failure)
}

func appendFailure(out []byte, err error) []byte {
	word, text := describe(err)
	return appendError(out, word, text)
}

// appendAbort appends the reply to a transaction that has changed nothing because of err.
func appendAbort(out []byte, err error) []byte {
	word, text := describe(err)
	if word != "NOSCRIPT" { // clients load the script when they see this word
		word = "EXECABORT"
	}
	return appendError(out, word, text)
}

// inTermsOfRedis returns the detail of an error, about keys and fields instead of groups and counters.
func inTermsOfRedis(failure *counter.Error) string {
	switch failure.Code {
	case counter.OutOfRange:
		return "increment or decrement would overflow"
	case counter.TooManyCounters:
		return fmt.Sprintf("a hash has at most %d fields; delete a field, or use another key", counter.GroupCountersMax)
	case counter.InvalidKey:
		return strings.Replace(failure.Detail, "the key", "the field", 1)
	case counter.RevisionMismatch:
		return "the key exists; for users under rules, a condition that is not met aborts the transaction"
	case counter.CounterNotFound:
		return "no such key or field"
	case counter.OutOfBounds:
		return fmt.Sprintf("the value is %d, and the change would cross a bound", failure.Value)
	case counter.CounterInUse:
		return "a value includes open holds or contributions, with which this command would give a wrong number; nothing was changed; wait until its holds have ended, or in place of a SET, add the difference; to discard all holds and contributions, delete the whole key and set it in one MULTI"
	case counter.StateFull:
		if failure.Reason == counter.ReasonQuota { // a quota's error suits Redis as it is
			return failure.Detail
		}
		return "the memory of the cluster is full, and the command would create new data; find the largest prefixes with \"tally usage\" and delete keys, or raise --state-bytes-max"
	case counter.Forbidden, counter.UnsupportedGroup:
		return replaceTerms(failure.Detail)
	}
	return failure.Detail
}

// terms matches the words that replaceTerms replaces, and what it skips: names and claims in quotation
// marks, flags, and a rule at the end, which is meant for the file of rules.
var terms = regexp.MustCompile(`"(\\.|[^"\\])*"|-groups|\{groups: .*|group|counter`)

func replaceTerms(detail string) string {
	return terms.ReplaceAllStringFunc(detail, func(term string) string {
		if name, err := strconv.Unquote(term); err == nil {
			_, key := counter.KeyOfGroup(name)
			return quote(key)
		}
		return cmp.Or(map[string]string{"group": "key", "counter": "field"}[term], term)
	})
}

// quote truncates and quotes client input for an error message.
func quote(text string) string { return hint.Shorten(text) }
