package packed

import (
	"tally/counter"
	"tally/internal/encoding/wire"
)

// A View is an event whose texts are parts of the packed bytes. It lets a reader of millions of
// events reuse its buffer. It has neither the amount of a confirm nor the ID of a once.
type View struct {
	Group, Key, User, Hold, Contributor []byte

	Revision     uint64
	TimeMs       int64
	Value, Delta int64
	Kind         counter.Kind
	Expired      bool

	HasPrevious, HasContribution bool
	Previous, Contribution       int64
}

// Next is like the function Next. It reports whether the event is of another group than the one before.
func (v *View) Next(u *wire.Reader[[]byte]) (otherGroup bool) {
	fields := u.Byte()
	if fields&hasGroup != 0 {
		v.Group = u.Text()
	}
	if fields&hasKey != 0 {
		v.Key = u.Text()
	}
	if fields&hasUser != 0 {
		v.User = u.Text()
	}
	if fields&hasTime != 0 {
		v.TimeMs += u.Varint()
	}
	if fields&hasRevision != 0 {
		v.Revision += u.Uvarint()
	}
	v.Hold, v.Contributor = v.Hold[:0], v.Contributor[:0]
	if fields&hasHold != 0 {
		v.Hold = u.Text()
	}
	if fields&hasContributor != 0 {
		v.Contributor = u.Text()
	}
	v.Expired = fields&isExpired != 0
	v.Kind, v.HasPrevious, v.HasContribution = splitKind(u.Byte())
	v.Value, v.Delta = u.Varint(), u.Varint()
	v.Previous, v.Contribution = 0, 0
	if v.HasPrevious {
		v.Previous = u.Varint()
	}
	if v.HasContribution {
		v.Contribution = u.Varint()
	}
	switch v.Kind {
	case counter.Confirm:
		v.Delta = 0
	case counter.Once:
		u.Text()
	}
	return fields&hasGroup != 0
}

// CopyTo makes kept a copy that outlasts the packed bytes. It reuses the memory of kept's texts.
func (v *View) CopyTo(kept *View) {
	old := *kept
	*kept = *v
	kept.Group, kept.Key, kept.User = append(old.Group[:0], v.Group...), append(old.Key[:0], v.Key...), append(old.User[:0], v.User...)
	kept.Hold, kept.Contributor = append(old.Hold[:0], v.Hold...), append(old.Contributor[:0], v.Contributor...)
}

// Event returns the event, with copies of its texts.
func (v *View) Event() counter.Event {
	return counter.Event{
		Group: string(v.Group), Key: string(v.Key), User: string(v.User), Hold: string(v.Hold), Contributor: string(v.Contributor),
		Revision: v.Revision, TimeMs: v.TimeMs, Value: v.Value, Delta: v.Delta, Kind: v.Kind, Expired: v.Expired,
		HasPrevious: v.HasPrevious, Previous: v.Previous, HasContribution: v.HasContribution, Contribution: v.Contribution,
	}
}

// A Block is all events of some consecutive revisions.
type Block struct {
	Events []byte // packed; the first one follows the zero Event
	// Revision is the last of these revisions. No later event has a time before TimeMs.
	Revision uint64
	TimeMs   int64
}
