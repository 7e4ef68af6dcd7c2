package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// CommandType is the type of a command. The numbers are on disk and on the wire: never
// reorder or reuse them.
type CommandType uint8

// The types of command.
const (
	// TypeMutation changes counters.
	TypeMutation CommandType = 1
	// TypeTerm marks the start of a leader's term. Once a leader has applied its own TypeTerm
	// command, it has applied everything committed in earlier terms.
	TypeTerm CommandType = 2
	// TypeMember binds a node ID to a data directory, or marks the ID as removed. See Member.
	TypeMember CommandType = 3
	// TypeLevel raises the active cluster level, or stops it from rising automatically.
	TypeLevel CommandType = 4
	// TypeExpire removes counters and undoes holds and contributions that have expired. It needs
	// level 2.
	TypeExpire CommandType = 5
	// TypeRanking declares or deletes a ranking of groups. It needs level 4.
	TypeRanking CommandType = 6
)

// Command is the content of a log entry.
type Command struct {
	Type CommandType
	// TimeMs is the leader's time when it proposed the command, in Unix milliseconds. The
	// state machine has no other clock.
	TimeMs int64
	// Mutation is for TypeMutation.
	Mutation counter.Mutation
	// ClusterID is for TypeTerm: the ID that the cluster adopts if it has none yet. In that case
	// it also adopts Level.
	ClusterID string
	// Level is for TypeTerm and TypeLevel: the level that becomes active. Builds that do not
	// support this level cannot decode the command.
	Level Level
	// Held is for TypeLevel. If set, the level is no longer raised automatically.
	Held bool
	// Member is for TypeMember.
	Member Member
	// ExpireMax is for TypeExpire: a soft limit on the number of counters and holds to expire.
	ExpireMax uint64
	// Ranking is for TypeRanking. If it has no key, the ranking with its name is deleted.
	Ranking counter.Ranking
}

// Errors returned by DecodeCommand and Stamp. A node that fails to decode a committed entry must
// stop, because other nodes may have applied the entry.
var (
	// ErrCorrupt means that the command is malformed or has a wrong checksum.
	ErrCorrupt = errors.New("the command is corrupt")
	// ErrUnknownLevel means that the command requires a newer build.
	ErrUnknownLevel = errors.New("the command's level is unknown")
	// ErrUnknownType means that the command type, operation kind or expiry rule is not defined.
	ErrUnknownType = errors.New("the command's type is unknown")
)

// An encoded command:
//
//	 0       1      2                        10
//	+-------+------+------------------------+-------- - - --------+--------------+
//	| level | type | time, int64, Unix ms   | body                | CRC-32C      |
//	+-------+------+------------------------+-------- - - --------+--------------+
//	                                                               the last 4 bytes
//
// level is the lowest cluster level that supports the command. Fixed-size numbers are big-endian.
// Package wire describes uvarint, varint and text. The CRC covers everything before it. Only the
// body depends on the level. The rest never changes, so that any build can verify and stamp the
// commands of any other.
//
//	body of a mutation:
//	  flags byte                       1: batch, 2: the user's call limit applies;
//	                                   level 2: 4: independent; level 4: 128: decision
//	  user text, request ID text, idempotency key text
//	  number of operations uvarint, then each:
//	    kind byte                      a counter.Kind; level 4: 128 is added if more flags follow
//	    flags byte                     1: all, 2: condition is checked;
//	                                   level 2: 4: min, 8: max, 16: clamp, 32: expiry, 64: only if
//	                                   the counter has none, 128: hold
//	    group text
//	    modRevision uvarint            of the condition
//	    number of counters uvarint, then each: key text, value varint
//	    number of keys uvarint, then each: text
//	    min varint, max varint, expiry rule byte, its time varint unless the rule is 1, hold text:
//	    each only if its flag is set; 128 is added to the rule if the counters must exist
//	    more flags uvarint             level 4, not 0: 1: existing, 2: contributor, 4: exclusive,
//	                                   8: maximum of the contribution, 65536: inherit, 131072: whole;
//	                                   level 5: 16: keep the highest, 32: keep the lowest, 64: tiebreak;
//	                                   level 6: 128: ID
//	    contributor text, number of exclusive keys uvarint and each as text, maximum varint,
//	    tiebreak varint, ID text: each only if its flag is set
//	  decision                         only if its flag is set; see decision.go
//	body of a term:
//	  cluster ID text
//	body of a member:
//	  flags byte                       1: removed
//	  ID text, incarnation text
//	body of a level:
//	  flags byte                       1: held
//	body of an expire, level 2:
//	  count uvarint                    about how many may expire at once
//	body of a ranking, level 4:
//	  name text, prefix text, key text
//
// Each command has exactly one encoding: unknown flags, non-minimal varints and trailing bytes are
// refused.
const (
	levelAt       = 0
	typeAt        = 1
	timeAt        = 2
	bodyAt        = 10
	checksumBytes = 4

	flagBatch       = 1
	flagLimited     = 2
	flagIndependent = 4
	flagDecision    = 128

	flagAll     = 1
	flagChecked = 2
	flagMin     = 4
	flagMax     = 8
	flagClamp   = 16
	flagExpiry  = 32
	flagIfNone  = 64
	flagHold    = 128
	flagRemoved = 1
	flagHeld    = 1

	flagExisting = 128 // in the byte of the expiry rule
	flagMore     = 128 // in the byte of the kind

	moreExisting        = 1
	moreContributor     = 2
	moreExclusive       = 4
	moreContributionMax = 8
	moreKeep            = 16 // times Operation.Keep, which takes two bits
	moreTiebreak        = 64
	moreID              = 128
	moreInherit         = 1 << 16
	moreWhole           = 1 << 17
)

// LowestLevel returns the lowest cluster level that supports the command.
func (c *Command) LowestLevel() Level {
	switch c.Type {
	case TypeExpire:
		return 2
	case TypeRanking:
		return 4
	}
	return max(c.Level, LevelOf(&c.Mutation))
}

// Append appends the encoded command to dst.
func (c *Command) Append(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, byte(c.LowestLevel()), byte(c.Type))
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.TimeMs))
	switch c.Type {
	case TypeMutation:
		dst = appendMutation(dst, &c.Mutation)
	case TypeTerm:
		dst = wire.AppendText(dst, c.ClusterID)
	case TypeMember:
		dst = append(dst, flag(c.Member.Removed, flagRemoved))
		dst = wire.AppendText(dst, c.Member.ID)
		dst = wire.AppendText(dst, c.Member.Incarnation)
	case TypeLevel:
		dst = append(dst, flag(c.Held, flagHeld))
	case TypeExpire:
		dst = binary.AppendUvarint(dst, c.ExpireMax)
	case TypeRanking:
		dst = appendRanking(dst, &c.Ranking)
	}
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

func appendMutation(dst []byte, m *counter.Mutation) []byte {
	dst = append(dst, flag(m.Batch, flagBatch)|flag(m.Limited, flagLimited)|flag(m.Independent, flagIndependent)|flag(m.Decision != nil, flagDecision))
	dst = wire.AppendText(dst, m.User)
	dst = wire.AppendText(dst, m.RequestID)
	dst = wire.AppendText(dst, m.IdempotencyKey)
	dst = binary.AppendUvarint(dst, uint64(len(m.Operations)))
	for i := range m.Operations {
		dst = appendOperation(dst, &m.Operations[i])
	}
	if m.Decision != nil {
		dst = appendDecision(dst, m)
	}
	return dst
}

func appendOperation(dst []byte, o *counter.Operation) []byte {
	options, more := optionFlags(o), moreFlags(o)
	dst = append(dst, byte(o.Kind)|flag(more != 0, flagMore), flag(o.All, flagAll)|flag(o.Condition.Checked, flagChecked)|options)
	dst = wire.AppendText(dst, o.Group)
	dst = binary.AppendUvarint(dst, o.Condition.ModRevision())
	dst = binary.AppendUvarint(dst, uint64(len(o.Counters)))
	for _, c := range o.Counters {
		dst = wire.AppendText(dst, c.Key)
		dst = binary.AppendVarint(dst, c.Value)
	}
	dst = appendTexts(dst, o.Keys)
	if options != 0 {
		dst = appendOptions(dst, o)
	}
	if more != 0 {
		dst = appendMore(dst, o, more)
	}
	return dst
}

// optionFlags returns the flags of the parts that need level 2. Most operations have none.
func optionFlags(o *counter.Operation) byte {
	b, e := &o.Bounds, &o.Expiry
	return flag(b.HasMin, flagMin) | flag(b.HasMax, flagMax) | flag(b.Clamp, flagClamp) |
		flag(e.Rule != counter.KeepExpiry, flagExpiry) | flag(e.IfNone, flagIfNone) | flag(o.Hold != "", flagHold)
}

func appendOptions(dst []byte, o *counter.Operation) []byte {
	b, e := &o.Bounds, &o.Expiry
	if b.HasMin {
		dst = binary.AppendVarint(dst, b.Min())
	}
	if b.HasMax {
		dst = binary.AppendVarint(dst, b.Max())
	}
	if e.Rule != counter.KeepExpiry {
		dst = append(dst, byte(e.Rule)|flag(e.Existing, flagExisting))
	}
	if e.Rule > counter.ExpireNever {
		dst = binary.AppendVarint(dst, e.Ms)
	}
	if o.Hold != "" {
		dst = wire.AppendText(dst, o.Hold)
	}
	return dst
}

// moreFlags returns the flags of the parts that need level 4 or a later one.
func moreFlags(o *counter.Operation) uint64 {
	return moreInherit*uint64(flag(o.Inherit, 1)) | moreWhole*uint64(flag(o.Whole, 1)) | moreKeep*uint64(o.Keep) |
		uint64(flag(o.Existing, moreExisting)|flag(o.Contributor != "", moreContributor)|
			flag(len(o.Exclusive) > 0, moreExclusive)|flag(o.ContributionMax != 0, moreContributionMax)|flag(o.Tiebreak != 0, moreTiebreak)|
			flag(o.ID != "", moreID))
}

func appendMore(dst []byte, o *counter.Operation, more uint64) []byte {
	dst = binary.AppendUvarint(dst, more)
	if more&moreContributor != 0 {
		dst = wire.AppendText(dst, o.Contributor)
	}
	if more&moreExclusive != 0 {
		dst = appendTexts(dst, o.Exclusive)
	}
	if more&moreContributionMax != 0 {
		dst = binary.AppendVarint(dst, o.ContributionMax)
	}
	if more&moreTiebreak != 0 {
		dst = binary.AppendVarint(dst, o.Tiebreak)
	}
	if more&moreID != 0 {
		dst = wire.AppendText(dst, o.ID)
	}
	return dst
}

func appendTexts(dst []byte, texts []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(texts)))
	for _, text := range texts {
		dst = wire.AppendText(dst, text)
	}
	return dst
}

func appendRanking(dst []byte, r *counter.Ranking) []byte {
	return wire.AppendText(wire.AppendText(wire.AppendText(dst, r.Name), r.Prefix), r.Key)
}

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

// Stamp replaces the time in an encoded command and updates the checksum. Leaders use it to
// propose commands that followers encoded. If the old checksum is wrong, Stamp returns
// ErrCorrupt and changes nothing.
func Stamp(encoded []byte, timeMs int64) error {
	if err := checkEnvelope(encoded); err != nil {
		return err
	}
	binary.BigEndian.PutUint64(encoded[timeAt:], uint64(timeMs))
	end := len(encoded) - checksumBytes
	binary.BigEndian.PutUint32(encoded[end:], crc32.Checksum(encoded[:end], castagnoli))
	return nil
}

// VerifyEntry returns ErrCorrupt if the entry is a command with a wrong checksum. Entries of
// other types have no checksum.
func VerifyEntry(entry *raft.Log) error {
	if entry.Type != raft.LogCommand {
		return nil
	}
	return checkEnvelope(entry.Data)
}

func checkEnvelope(data []byte) error {
	end := len(data) - checksumBytes
	if end < bodyAt {
		return fmt.Errorf("%w: it has %d bytes, fewer than any command", ErrCorrupt, len(data))
	}
	if binary.BigEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return fmt.Errorf("%w: its CRC-32C is wrong", ErrCorrupt)
	}
	return nil
}

// DecodeCommand is the inverse of Append. It refuses anything that Append would not write: wrong
// checksums, unknown levels and types, non-minimal varints, and trailing bytes. It does not
// validate names and values; see counter.Mutation.Check. The command does not share memory with
// data.
func DecodeCommand(data []byte) (Command, error) { return new(lists).decode(data, HighestLevel) }

// lists holds the backing arrays for the slices of a decoded mutation, so that the next command can
// reuse them.
type lists struct {
	operations []counter.Operation
	counters   []counter.Counter // shared by all operations
	keys       []string          // shared by all operations
}

// listsKeepMax is the largest slice capacity that is kept for reuse. It fits a full batch with one
// counter per operation, plus the spare capacity that append adds.
const listsKeepMax = 2 * counter.BatchOperationsMax

// reset empties the lists. The command that was decoded into them must not be used again.
func (l *lists) reset() {
	l.operations, l.counters, l.keys = reuse(l.operations), reuse(l.counters), reuse(l.keys)
}

func reuse[T any](list []T) []T {
	if cap(list) > listsKeepMax {
		return nil
	}
	clear(list) // the strings would keep the last command in memory
	return list[:0]
}

// decode is like DecodeCommand, but refuses levels above highest. The slices in the returned
// mutation are backed by l, which must be empty.
func (l *lists) decode(data []byte, highest Level) (Command, error) {
	if err := checkEnvelope(data); err != nil {
		return Command{}, err
	}
	level := Level(data[levelAt])
	if level < 1 || level > highest {
		return Command{}, fmt.Errorf("%w: it is of level %d and this build knows levels up to %d; upgrade this node first", ErrUnknownLevel, level, highest)
	}
	c := Command{Type: CommandType(data[typeAt]), TimeMs: int64(binary.BigEndian.Uint64(data[timeAt:]))}
	body := newReader(string(data[bodyAt : len(data)-checksumBytes]))
	switch c.Type {
	case TypeMutation:
		c.Mutation = body.mutation(l)
	case TypeTerm:
		c.Level = level
		c.ClusterID = body.Text()
	case TypeMember:
		c.Member.Removed = body.flags(flagRemoved) != 0
		c.Member.ID = body.Text()
		c.Member.Incarnation = body.Text()
	case TypeLevel:
		c.Level = level
		c.Held = body.flags(flagHeld) != 0
	case TypeExpire:
		c.ExpireMax = body.Uvarint()
	case TypeRanking:
		c.Ranking = body.ranking()
	default:
		return Command{}, fmt.Errorf("%w: %d", ErrUnknownType, c.Type)
	}
	if err := body.End(); err != nil {
		if errors.Is(err, ErrUnknownType) {
			return Command{}, err
		}
		return Command{}, fmt.Errorf("%w: its body of type %d is malformed: %w", ErrCorrupt, c.Type, err)
	}
	if lowest := c.LowestLevel(); lowest != level {
		return Command{}, fmt.Errorf("%w: it is of level %d instead of %d", ErrCorrupt, level, lowest)
	}
	return c, nil
}

// The minimum sizes of encoded list elements.
const (
	operationBytesMin = 6
	counterBytesMin   = 2
	keyBytesMin       = 1
)

func (r *reader) mutation(l *lists) counter.Mutation {
	var m counter.Mutation
	flags := r.flags(flagBatch | flagLimited | flagIndependent | flagDecision)
	m.Batch = flags&flagBatch != 0
	m.Limited = flags&flagLimited != 0
	m.Independent = flags&flagIndependent != 0
	m.User = r.Text()
	m.RequestID = r.Text()
	m.IdempotencyKey = r.Text()
	if count := r.Count(operationBytesMin); count > 0 {
		if cap(l.operations) < count {
			l.operations = make([]counter.Operation, count)
		}
		l.operations = l.operations[:count]
		m.Operations = l.operations
	}
	for i := range m.Operations {
		r.operation(&m.Operations[i], l)
	}
	if flags&flagDecision != 0 {
		m.Decision = r.decision(&m)
	}
	return m
}

func (r *reader) operation(o *counter.Operation, l *lists) {
	kind := r.Byte()
	o.Kind = counter.Kind(kind &^ flagMore)
	if r.Err == nil && o.Kind.Info().Level == 0 {
		r.Fail(fmt.Errorf("%w: operation kind %d", ErrUnknownType, o.Kind))
	}
	flags := r.Byte()
	o.All = flags&flagAll != 0
	o.Group = r.Text()
	o.Condition = counter.AtModRevision(r.Uvarint())
	o.Condition.Checked = flags&flagChecked != 0
	start := len(l.counters)
	for range r.Count(counterBytesMin) {
		l.counters = append(l.counters, counter.Counter{Key: r.Text(), Value: r.Varint()})
	}
	o.Counters = since(l.counters, start)
	o.Keys = r.keys(l)
	if flags&^(flagAll|flagChecked) != 0 {
		r.options(o, flags)
	}
	if kind&flagMore != 0 {
		r.more(o, l)
	}
}

func (r *reader) keys(l *lists) []string {
	start := len(l.keys)
	for range r.Count(keyBytesMin) {
		l.keys = append(l.keys, r.Text())
	}
	return since(l.keys, start)
}

// more reads what appendMore has written.
func (r *reader) more(o *counter.Operation, l *lists) {
	more := r.Uvarint()
	o.Existing, o.Inherit, o.Whole = more&moreExisting != 0, more&moreInherit != 0, more&moreWhole != 0
	o.Keep = min(counter.Keep(more/moreKeep%4), counter.KeepLowest)
	if more&moreContributor != 0 {
		o.Contributor = r.Text()
	}
	if more&moreExclusive != 0 {
		o.Exclusive = r.keys(l)
	}
	if more&moreContributionMax != 0 {
		o.ContributionMax = r.Varint()
	}
	if more&moreTiebreak != 0 {
		o.Tiebreak = r.Varint()
	}
	if more&moreID != 0 {
		o.ID = r.Text()
	}
	if more == 0 || more != moreFlags(o) {
		r.Failf("more flags %#x are unknown, or their parts are empty", more)
	}
}

func (r *reader) ranking() counter.Ranking {
	return counter.Ranking{Name: r.Text(), Prefix: r.Text(), Key: r.Text()}
}

// options reads what appendOptions has written.
func (r *reader) options(o *counter.Operation, flags byte) {
	o.Bounds = counter.Bounds{HasMin: flags&flagMin != 0, HasMax: flags&flagMax != 0, Clamp: flags&flagClamp != 0}
	if o.Bounds.HasMin {
		o.Bounds = o.Bounds.WithMin(r.Varint())
	}
	if o.Bounds.HasMax {
		o.Bounds = o.Bounds.WithMax(r.Varint())
	}
	o.Expiry = counter.Expiry{IfNone: flags&flagIfNone != 0}
	if flags&flagExpiry != 0 {
		r.expiry(&o.Expiry)
	}
	if flags&flagHold != 0 {
		if o.Hold = r.Text(); o.Hold == "" {
			r.Failf("the ID of a hold is empty")
		}
	}
}

func (r *reader) expiry(e *counter.Expiry) {
	rule := r.Byte()
	e.Rule, e.Existing = counter.ExpiryRule(rule&^flagExisting), rule&flagExisting != 0
	if r.Err == nil && (e.Rule == counter.KeepExpiry || !e.Rule.Known()) {
		r.Fail(fmt.Errorf("%w: expiry rule %d", ErrUnknownType, e.Rule))
	}
	if e.Rule > counter.ExpireNever {
		e.Ms = r.Varint()
	}
}

// since returns list[start:], or nil if that is empty. The capacity is clipped, so that appending
// to the result cannot overwrite list.
func since[T any](list []T, start int) []T {
	if start == len(list) {
		return nil
	}
	return list[start:len(list):len(list)]
}

// flags reads a byte in which only the known bits may be set.
func (r *reader) flags(known byte) byte {
	flags := r.Byte()
	if flags&^known != 0 {
		r.Failf("flags %#x are unknown", flags&^known)
		return 0
	}
	return flags
}
