package client

import (
	"log/slog"

	"tally/counter"
)

// ignoredValue describes a value of o that has no effect because its flag field is not set. It
// returns "" if there is none.
func ignoredValue(o *counter.Operation) string {
	switch {
	case o.Bounds.Min != 0 && !o.Bounds.HasMin:
		return "Bounds.Min has no effect without HasMin; use the option client.Min"
	case o.Bounds.Max != 0 && !o.Bounds.HasMax:
		return "Bounds.Max has no effect without HasMax; use the option client.Max"
	case o.Expiry.Ms != 0 && o.Expiry.Rule < counter.ExpireAfter:
		return "Expiry.Ms has no effect without the Rule ExpireAfter or ExpireAt; use the option client.TTL"
	case o.Expiry.IfNone && o.Expiry.Rule == counter.KeepExpiry:
		return "Expiry.IfNone has no effect without a Rule; use the option client.TTLIfNone"
	case o.Condition.ModRevision != 0 && !o.Condition.Checked:
		return "Condition.ModRevision has no effect without Checked; use client.OpRequireRevision"
	}
	return ""
}

// warnOfIgnoredValues logs each sort of ignored value once. Released programs may switch a value off
// with its flag field, so the client can neither refuse it nor apply it.
func (c *Client) warnOfIgnoredValues(operations []counter.Operation) {
	for i := range operations {
		o := &operations[i]
		warning := ignoredValue(o)
		if warning == "" {
			continue
		}
		if _, logged := c.warned.LoadOrStore(warning, true); !logged {
			slog.Warn("tally client: "+warning, "op", o.Kind.String(), "group", o.Group)
		}
	}
}
