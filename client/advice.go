package client

import (
	"fmt"
	"slices"
	"strings"

	"tally/counter"
)

// inGoTerms returns the error of m.Check with a text for a Go programmer. The texts of the package
// counter name the fields of the HTTP API, which a caller of this package never sees.
func inGoTerms(m *counter.Mutation, err *counter.Error) *counter.Error {
	if err.Code != counter.InvalidRequest || len(m.Operations) == 0 || m.Batch && err.Operation == nil {
		return err
	}
	o := &m.Operations[0]
	if err.Operation != nil {
		o = &m.Operations[*err.Operation]
	}
	if advice := adviceFor(o, err.Param); advice != "" {
		err.Detail = advice
	}
	return err
}

// adviceFor says what is wrong with the field param of o, or with its list of keys or counters if param
// is "". It returns "" if the original text needs no translation.
func adviceFor(o *counter.Operation, param string) string {
	bounds, requires := o.Bounds, o.Kind == counter.Require
	switch {
	case slices.Contains(counter.Kind(0).Options(), param) && !slices.Contains(o.Kind.Options(), param):
		return fmt.Sprintf("%s does not take the option %s; leave it out", o.Kind, optionName(param))
	case param == "":
		return adviceForEmpty(o)
	case param == "counters" && requires:
		return "OpRequire tests exact values, so it takes neither Min nor Max; use OpRequireKeys to test a range"
	case param == "min" && requires && !bounds.HasMin && !bounds.HasMax:
		return "the condition needs the option Min or Max, within which the values must lie; a missing counter counts as 0"
	case param == "min" && bounds.HasMin && bounds.HasMax:
		return "Min is greater than Max, so no value is allowed; correct one of them"
	case param == "min", param == "max":
		return fmt.Sprintf("an amount is negative, so its only bound does not limit it; pass a positive amount, or if negative amounts are intended, add the option %s", optionName(param))
	case param == "clamp":
		return "Clamp has no effect without Min or Max; add one of them"
	case param == "keep" && len(o.Exclusive) > 0:
		return "KeepHighest and KeepLowest cannot be combined with Exclusive; leave one of the options out"
	case param == "ttl" && o.Hold != "" && (o.Expiry.Rule < counter.ExpireAfter || o.Expiry.IfNone):
		return "a hold needs the option TTL or Expire, which says when the hold is undone"
	case param == "ttl" && o.Expiry.Rule == counter.ExpireNever && o.Expiry.IfNone:
		return "ExpireNever has no effect on counters without an expiry; leave out IfNone"
	}
	return ""
}

// adviceForEmpty returns "" unless o names nothing to work on.
func adviceForEmpty(o *counter.Operation) string {
	switch info := o.Kind.Info(); {
	case len(o.Keys) > 0 || len(o.Counters) > 0 || o.All || info.Word == "" || info.EndsHold || o.Kind == counter.Once:
		return ""
	case o.Kind == counter.Delete:
		return "the list of keys is empty, so nothing was deleted; name a key, or use DeleteAll or OpDeleteAll for all counters of the group"
	}
	return fmt.Sprintf("%s names no counter; name at least one, or leave the operation out", o.Kind)
}

// optionName returns the name of the CallOption that sets a field of the HTTP API.
func optionName(field string) string {
	if rest, found := strings.CutPrefix(field, "ttl"); found {
		return "TTL" + rest
	}
	if field == "keep" {
		return "KeepHighest or KeepLowest"
	}
	return strings.ToUpper(field[:1]) + field[1:]
}
