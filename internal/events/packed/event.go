// Package packed encodes a sequence of events in few bytes. The files of the history contain this
// format, so it must not change. Numbers and texts are encoded as in package wire:
//
//	fields byte   which of the next five are present; the others equal those of the event before.
//	              32: the counter has expired; 64: there is a hold, and 128: a contributor,
//	              whatever the event before has
//	group text, key text, user text
//	time varint, revision uvarint   as differences to the event before
//	hold text, contributor text
//	kind byte                       from cluster level 10 on, plus 128 if there is a previous value,
//	                                and plus 64 if there is a contribution
//	value varint, delta varint (for a confirm, the amount)
//	previous varint, contribution varint   each only if the kind byte says so
//	ID text                         only for a once, which has events from cluster level 7 on
package packed

import (
	"encoding/binary"

	"tally/counter"
	"tally/internal/encoding/wire"
)

const (
	hasGroup       = 1
	hasKey         = 2
	hasUser        = 4
	hasTime        = 8
	hasRevision    = 16
	isExpired      = 32
	hasHold        = 64
	hasContributor = 128
)

// Flags in the kind byte.
const (
	hasContribution = 64
	hasPrevious     = 128
)

// Append appends e to data. before is the event that precedes it.
func Append(data []byte, e, before *counter.Event) []byte {
	at := len(data)
	data = append(data, 0)
	fields := byte(0)
	if e.Group != before.Group {
		fields |= hasGroup
		data = wire.AppendText(data, e.Group)
	}
	if e.Key != before.Key {
		fields |= hasKey
		data = wire.AppendText(data, e.Key)
	}
	if e.User != before.User {
		fields |= hasUser
		data = wire.AppendText(data, e.User)
	}
	if e.TimeMs != before.TimeMs {
		fields |= hasTime
		data = binary.AppendVarint(data, e.TimeMs-before.TimeMs)
	}
	if e.Revision != before.Revision {
		fields |= hasRevision
		data = binary.AppendUvarint(data, e.Revision-before.Revision)
	}
	if e.Expired {
		fields |= isExpired
	}
	if e.Hold != "" {
		fields |= hasHold
		data = wire.AppendText(data, e.Hold)
	}
	if e.Contributor != "" {
		fields |= hasContributor
		data = wire.AppendText(data, e.Contributor)
	}
	data[at] = fields
	kind := byte(e.Kind)
	if e.HasPrevious {
		kind |= hasPrevious
	}
	if e.HasContribution {
		kind |= hasContribution
	}
	data = append(data, kind)
	data = binary.AppendVarint(data, e.Value)
	data = binary.AppendVarint(data, e.Delta+e.Amount) // one of them is 0
	if e.HasPrevious {
		data = binary.AppendVarint(data, e.Previous)
	}
	if e.HasContribution {
		data = binary.AppendVarint(data, e.Contribution)
	}
	if e.Kind == counter.Once {
		data = wire.AppendText(data, e.ID)
	}
	return data
}

// Next decodes the next event into e. e must hold the previous event, which supplies the
// omitted fields.
func Next(u *wire.Reader[string], e *counter.Event) {
	fields := u.Byte()
	if fields&hasGroup != 0 {
		e.Group = u.Text()
	}
	if fields&hasKey != 0 {
		e.Key = u.Text()
	}
	if fields&hasUser != 0 {
		e.User = u.Text()
	}
	if fields&hasTime != 0 {
		e.TimeMs += u.Varint()
	}
	if fields&hasRevision != 0 {
		e.Revision += u.Uvarint()
	}
	e.Hold, e.Contributor, e.ID = "", "", ""
	if fields&hasHold != 0 {
		e.Hold = u.Text()
	}
	if fields&hasContributor != 0 {
		e.Contributor = u.Text()
	}
	e.Expired = fields&isExpired != 0
	e.Kind, e.HasPrevious, e.HasContribution = splitKind(u.Byte())
	e.Value = u.Varint()
	if e.Delta, e.Amount = u.Varint(), 0; e.Kind == counter.Confirm {
		e.Delta, e.Amount = 0, e.Delta
	}
	e.Previous, e.Contribution = 0, 0
	if e.HasPrevious {
		e.Previous = u.Varint()
	}
	if e.HasContribution {
		e.Contribution = u.Varint()
	}
	if e.Kind == counter.Once {
		e.ID = u.Text()
	}
}

// splitKind separates the flags of a kind byte from the kind.
func splitKind(b byte) (_ counter.Kind, previous, contribution bool) {
	return counter.Kind(b &^ (hasPrevious | hasContribution)), b&hasPrevious != 0, b&hasContribution != 0
}
