package message

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"time"

	"tally/cluster/internal/limits"
	"tally/counter"
	"tally/fsm"
	"tally/internal/encoding/wire"
	"tally/internal/replication/peer"
)

// A reply is a result or a refusal. Numbers are unsigned varints unless said otherwise. A
// text is its length and its bytes.
//
//	+------+---------------------------------+
//	| 0x01 | revision | outcomes | outcome...|
//	+------+---------------------------------+
//	  outcome: group text | flags | counters | counter... | number | key text... | refusal text
//	  flags:   bit 0 has counters, bit 1 has keys, bit 2 (first outcome only) replayed;
//	           since level 2: bit 3 has applied, bit 4 has expires, bit 5 has ended holds,
//	           bit 6 has created counters, bit 7 is refused;
//	           since level 4: bits 1 and 5 together mean that contributions follow instead of keys;
//	           since level 5: the byte 0xff, which no earlier outcome has, is followed by all flags
//	           as a number. Only operations that need level 5 may have flags above bit 7:
//	           bit 8 has changed.
//	  counter: key text | value zigzag | applied zigzag, with bit 3 | expires, with bit 4
//	  expires: in Unix milliseconds; 0 is never
//	  number:  of what the flags say: the deleted keys that follow (bit 1), the holds that have
//	           ended (bit 5), the created counters (bit 6), or else the deleted counters
//	  contribution: key text | value zigzag | expires | counter zigzag | contributors
//	  refusal: a counter.Error in JSON, only with bit 7
//
//	+------+----------------------+
//	| 0x02 | a counter.Error, JSON |
//	+------+----------------------+
//
//	+------+-------+--------------+   a result for a caller whose calls are counted
//	| 0x03 | quota | a reply 0x01 |
//	+------+-------+--------------+
//	  quota: name text | calls max | window in s | remaining | retry after in ms
//
// A request for a read index lists the user of each rate-limited read. It is empty if there are
// none:
//
//	+-------+--------+
//	| users | text...|
//	+-------+--------+
//
// The answer is a refusal (0x02), a result (0x01) whose revision is the read index, or a
// read index with a verdict on each user:
//
//	+------+-----------------------+-----------------------------------+
//	| 0x04 | read index | verdicts | (admitted byte (0 or 1), quota)...|
//	+------+-----------------------+-----------------------------------+
const (
	replyResult    byte = 1
	replyRefusal   byte = 2
	replyQuota     byte = 3
	replyReadIndex byte = 4

	outcomeHasCounters = 1 << 0
	outcomeHasKeys     = 1 << 1
	outcomeReplayed    = 1 << 2
	outcomeHasApplied  = 1 << 3
	outcomeHasExpires  = 1 << 4
	outcomeEndedHolds  = 1 << 5
	outcomeHasCreated  = 1 << 6
	outcomeRefused     = 1 << 7
	outcomeChanged     = 1 << 8

	outcomeHasContributions = outcomeHasKeys | outcomeEndedHolds
	outcomeMoreFlags        = 0xff
)

// ReadersMax is the maximum number of rate-limited reads in a batch, so that the user names fit
// into one request to the leader.
const ReadersMax = 16384

var errReply = errors.New("malformed reply")

// AppendApplied encodes the result of the state machine, or a refusal by the state
// machine or the proposer.
func AppendApplied(dst []byte, applied *fsm.Applied, err *counter.Error) []byte {
	switch {
	case err != nil:
		return AppendRefusal(dst, err)
	case applied.Err != nil:
		return AppendRefusal(dst, applied.Err)
	}
	return appendResult(dst, &applied.Result)
}

func appendResult(dst []byte, result *counter.Result) []byte {
	if result.Quota != nil {
		dst = appendQuota(append(dst, replyQuota), result.Quota)
	}
	dst = append(dst, replyResult)
	dst = binary.AppendUvarint(dst, result.Revision)
	dst = binary.AppendUvarint(dst, uint64(len(result.Outcomes)))
	for i, o := range result.Outcomes {
		flags := flagIf(o.Counters != nil, outcomeHasCounters) |
			flagIf(o.Deleted != nil, outcomeHasKeys) |
			flagIf(o.Applied != nil, outcomeHasApplied) |
			flagIf(o.Expires != nil, outcomeHasExpires) |
			flagIf(o.EndedHolds > 0, outcomeEndedHolds) |
			flagIf(o.Created > 0, outcomeHasCreated) |
			flagIf(o.Contributions != nil, outcomeHasContributions) |
			flagIf(o.Refused != nil, outcomeRefused) |
			flagIf(o.Changed, outcomeChanged) |
			flagIf(i == 0 && result.Replayed, outcomeReplayed)
		dst = wire.AppendText(dst, o.Group)
		if dst = append(dst, byte(min(flags, outcomeMoreFlags))); flags >= outcomeMoreFlags {
			dst = binary.AppendUvarint(dst, flags)
		}
		dst = binary.AppendUvarint(dst, uint64(len(o.Counters)))
		for _, c := range o.Counters {
			dst = wire.AppendText(dst, c.Key)
			dst = binary.AppendVarint(dst, c.Value)
			if o.Applied != nil {
				dst = binary.AppendVarint(dst, o.Applied[c.Key])
			}
			if o.Expires != nil {
				dst = binary.AppendUvarint(dst, uint64(o.Expires[c.Key]))
			}
		}
		dst = binary.AppendUvarint(dst, uint64(len(o.Deleted)+o.DeletedCount+o.EndedHolds+o.Created+len(o.Contributions))) // at most one term is nonzero
		for _, key := range o.Deleted {
			dst = wire.AppendText(dst, key)
		}
		for _, c := range o.Contributions {
			dst = binary.AppendVarint(wire.AppendText(dst, c.Key), c.Value)
			dst = binary.AppendVarint(binary.AppendUvarint(dst, uint64(c.ExpiresMs)), c.Counter)
			dst = binary.AppendUvarint(dst, uint64(c.Contributors))
		}
		if o.Refused != nil {
			dst = wire.AppendText(dst, string(ToJSON(o.Refused)))
		}
	}
	return dst
}

func flagIf(condition bool, flag uint64) uint64 {
	if condition {
		return flag
	}
	return 0
}

func AppendRefusal(dst []byte, refusal *counter.Error) []byte {
	return append(append(dst, replyRefusal), ToJSON(refusal)...)
}

// ToJSON encodes a message. All types of messages can be encoded, so this cannot fail.
func ToJSON(message any) []byte {
	data, err := json.Marshal(message)
	if err != nil {
		panic(err)
	}
	return data
}

// ReplyEmpty answers a call that has no result but may be refused.
func ReplyEmpty(call *peer.Call, refusal *counter.Error) {
	if refusal != nil {
		call.Reply(AppendRefusal(nil, refusal))
		return
	}
	call.Reply(appendResult(nil, &counter.Result{}))
}

func appendQuota(dst []byte, quota *counter.Quota) []byte {
	dst = wire.AppendText(dst, quota.Name)
	dst = binary.AppendUvarint(dst, uint64(quota.CallsMax))
	dst = binary.AppendUvarint(dst, uint64(quota.Window/time.Second))
	dst = binary.AppendUvarint(dst, uint64(quota.Remaining))
	return binary.AppendUvarint(dst, uint64(quota.RetryAfter.Milliseconds()))
}

func AppendUsers(dst []byte, users []string) []byte {
	if len(users) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(len(users)))
	for _, user := range users {
		dst = wire.AppendText(dst, user)
	}
	return dst
}

func AppendReadIndex(dst []byte, index uint64, verdicts []limits.Verdict) []byte {
	if len(verdicts) == 0 {
		return appendResult(dst, &counter.Result{Revision: index})
	}
	dst = append(dst, replyReadIndex)
	dst = binary.AppendUvarint(dst, index)
	dst = binary.AppendUvarint(dst, uint64(len(verdicts)))
	for i := range verdicts {
		dst = appendQuota(append(dst, byte(flagIf(verdicts[i].OK, 1))), &verdicts[i].Quota)
	}
	return dst
}

// DecodeReply decodes the result of appendResult or AppendRefusal. It returns an error if
// the bytes are neither.
func DecodeReply(data []byte) (result counter.Result, refusal *counter.Error, err error) {
	if len(data) > 0 && data[0] == replyRefusal {
		refusal = &counter.Error{}
		if json.Unmarshal(data[1:], refusal) != nil {
			return counter.Result{}, nil, errReply
		}
		return counter.Result{}, refusal, nil
	}
	d := newReplyDecoder(data)
	kind := d.Byte()
	var quota *counter.Quota
	if kind == replyQuota {
		quota = d.quota()
		kind = d.Byte()
	}
	result = d.result()
	result.Quota = quota
	if d.End() != nil || kind != replyResult {
		return counter.Result{}, nil, errReply
	}
	return result, nil, nil
}

// RefusalIn returns the refusal in a reply, or nil if the reply is a result.
func RefusalIn(reply []byte) error {
	_, refusal, err := DecodeReply(reply)
	if refusal != nil {
		return refusal
	}
	return err
}

// DecodeUsers decodes the result of AppendUsers.
func DecodeUsers(data []byte) ([]string, error) {
	if len(data) == 0 {
		return nil, nil
	}
	d := newReplyDecoder(data)
	count := d.countUpTo(ReadersMax)
	users := make([]string, 0, count)
	for i := 0; i < count && d.Err == nil; i++ {
		users = append(users, d.text())
	}
	if d.End() != nil || count == 0 {
		return nil, errReply
	}
	return users, nil
}

// DecodeReadIndex decodes the answer to a request for a read index. The error may be the
// refusal of the leader.
func DecodeReadIndex(data []byte) (index uint64, verdicts []limits.Verdict, err error) {
	if len(data) == 0 || data[0] != replyReadIndex {
		result, refusal, err := DecodeReply(data)
		if err == nil && refusal != nil {
			err = refusal
		}
		return result.Revision, nil, err
	}
	d := newReplyDecoder(data[1:])
	index = d.Uvarint()
	count := d.countUpTo(ReadersMax)
	verdicts = make([]limits.Verdict, 0, count)
	for i := 0; i < count && d.Err == nil; i++ {
		admitted := d.Byte()
		if admitted > 1 {
			d.Fail(errReply)
		}
		verdicts = append(verdicts, limits.Verdict{OK: admitted == 1, Quota: *d.quota()})
	}
	if d.End() != nil || count == 0 {
		return 0, nil, errReply
	}
	return index, verdicts, nil
}

// replyDecoder decodes the messages of this file.
type replyDecoder struct{ wire.Reader[[]byte] }

func newReplyDecoder(data []byte) replyDecoder {
	return replyDecoder{wire.Reader[[]byte]{Data: data, AllowPadding: true}}
}

func (d *replyDecoder) result() counter.Result {
	result := counter.Result{Revision: d.Uvarint()}
	count := d.countUpTo(counter.BatchOperationsMax)
	for i := 0; i < count && d.Err == nil; i++ {
		o := counter.Outcome{Group: d.text()}
		flags := uint64(d.Byte())
		if flags == outcomeMoreFlags {
			flags = d.Uvarint()
		}
		o.Changed = flags&outcomeChanged != 0
		result.Replayed = result.Replayed || flags&outcomeReplayed != 0
		if counters := d.countUpTo(counter.GroupCountersMax); flags&outcomeHasCounters != 0 {
			o.Counters = make([]counter.Counter, counters)
		} else if counters > 0 {
			d.Fail(errReply)
		}
		if flags&outcomeHasApplied != 0 {
			o.Applied = make(map[string]int64, len(o.Counters))
		}
		if flags&outcomeHasExpires != 0 {
			o.Expires = make(map[string]int64, len(o.Counters))
		}
		for j := range o.Counters {
			o.Counters[j] = counter.Counter{Key: d.text(), Value: d.Varint()}
			if o.Applied != nil {
				o.Applied[o.Counters[j].Key] = d.Varint()
			}
			if o.Expires != nil {
				if expiresMs := d.Uvarint(); expiresMs != 0 {
					o.Expires[o.Counters[j].Key] = int64(expiresMs)
				}
			}
		}
		switch {
		case flags&outcomeHasContributions == outcomeHasContributions:
			o.Contributions = make([]counter.Contribution, d.countUpTo(counter.GroupCountersMax))
		case flags&outcomeHasKeys != 0:
			o.Deleted = make([]string, d.countUpTo(counter.DeleteKeysMax))
		case flags&outcomeEndedHolds != 0:
			o.EndedHolds = d.small()
		case flags&outcomeHasCreated != 0:
			o.Created = d.small()
		default:
			o.DeletedCount = d.small()
		}
		for j := range o.Deleted {
			o.Deleted[j] = d.text()
		}
		for j := range o.Contributions {
			o.Contributions[j] = counter.Contribution{Key: d.text(), Value: d.Varint(), ExpiresMs: int64(d.Uvarint()), Counter: d.Varint(), Contributors: d.small()}
		}
		if flags&outcomeRefused != 0 {
			o.Refused = &counter.Error{}
			if json.Unmarshal(d.Text(), o.Refused) != nil {
				d.Fail(errReply)
			}
		}
		result.Outcomes = append(result.Outcomes, o)
	}
	return result
}

func (d *replyDecoder) quota() *counter.Quota {
	return &counter.Quota{
		Name:       d.text(),
		CallsMax:   d.small(),
		Window:     time.Duration(d.small()) * time.Second,
		Remaining:  d.small(),
		RetryAfter: time.Duration(d.small()) * time.Millisecond,
	}
}

// small decodes a number that fits an int on every machine.
func (d *replyDecoder) small() int {
	value := d.Uvarint()
	if value > math.MaxInt32 {
		d.Fail(errReply)
		return 0
	}
	return int(value)
}

// countUpTo decodes a number of elements that is at most max. Use it for elements that
// take much more memory than their bytes in the message.
func (d *replyDecoder) countUpTo(max int) int {
	count := d.Count(1)
	if count > max {
		d.Fail(errReply)
		return 0
	}
	return count
}

func (d *replyDecoder) text() string { return string(d.Text()) }
