package cluster

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/wire"
	"tally/peer"
)

// Methods of the peer port. The numbers are on the wire, so never reuse one. During an upgrade,
// nodes with older builds send and receive these messages too, so a new format needs a new cluster
// level.
const (
	methodPropose    peer.Method = 1 // an encoded command -> a reply
	methodReadIndex  peer.Method = 2 // users -> a read index
	methodTerm       peer.Method = 3 // nothing -> the node's current term, 8 bytes big endian
	methodInfo       peer.Method = 4 // a nodeInfo, JSON -> a nodeInfo, JSON
	methodMembership peer.Method = 5 // a membershipRequest, JSON -> a reply whose result is empty
	methodBootstrap  peer.Method = 7 // a bootstrapPlan, JSON -> a reply whose result is empty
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
//	           bit 6 has created counters, bit 7 is refused
//	  counter: key text | value zigzag | applied zigzag, with bit 3 | expires, with bit 4
//	  expires: in Unix milliseconds; 0 is never
//	  number:  of what the flags say: the deleted keys that follow (bit 1), the holds that have
//	           ended (bit 5), the created counters (bit 6), or else the deleted counters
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

	outcomeHasCounters byte = 1 << 0
	outcomeHasKeys     byte = 1 << 1
	outcomeReplayed    byte = 1 << 2
	outcomeHasApplied  byte = 1 << 3
	outcomeHasExpires  byte = 1 << 4
	outcomeEndedHolds  byte = 1 << 5
	outcomeHasCreated  byte = 1 << 6
	outcomeRefused     byte = 1 << 7
)

var errReply = errors.New("malformed reply")

// appendApplied encodes the result of the state machine, or a refusal by the state
// machine or the proposer.
func appendApplied(dst []byte, applied *fsm.Applied, err *counter.Error) []byte {
	switch {
	case err != nil:
		return appendRefusal(dst, err)
	case applied.Err != nil:
		return appendRefusal(dst, applied.Err)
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
		var flags byte
		if o.Counters != nil {
			flags |= outcomeHasCounters
		}
		if o.Deleted != nil {
			flags |= outcomeHasKeys
		}
		if o.Applied != nil {
			flags |= outcomeHasApplied
		}
		if o.Expires != nil {
			flags |= outcomeHasExpires
		}
		if o.EndedHolds > 0 {
			flags |= outcomeEndedHolds
		}
		if o.Created > 0 {
			flags |= outcomeHasCreated
		}
		if o.Refused != nil {
			flags |= outcomeRefused
		}
		if i == 0 && result.Replayed {
			flags |= outcomeReplayed
		}
		dst = appendText(dst, o.Group)
		dst = append(dst, flags)
		dst = binary.AppendUvarint(dst, uint64(len(o.Counters)))
		for _, c := range o.Counters {
			dst = appendText(dst, c.Key)
			dst = binary.AppendVarint(dst, c.Value)
			if o.Applied != nil {
				dst = binary.AppendVarint(dst, o.Applied[c.Key])
			}
			if o.Expires != nil {
				dst = binary.AppendUvarint(dst, uint64(o.Expires[c.Key]))
			}
		}
		dst = binary.AppendUvarint(dst, uint64(len(o.Deleted)+o.DeletedCount+o.EndedHolds+o.Created)) // at most one term is nonzero
		for _, key := range o.Deleted {
			dst = appendText(dst, key)
		}
		if o.Refused != nil {
			dst = appendText(dst, string(toJSON(o.Refused)))
		}
	}
	return dst
}

func appendRefusal(dst []byte, refusal *counter.Error) []byte {
	return append(append(dst, replyRefusal), toJSON(refusal)...)
}

// toJSON encodes a message. All types of messages can be encoded, so this cannot fail.
func toJSON(message any) []byte {
	data, err := json.Marshal(message)
	if err != nil {
		panic(err)
	}
	return data
}

// replyEmpty answers a call that has no result but may be refused.
func replyEmpty(call *peer.Call, refusal *counter.Error) {
	if refusal != nil {
		call.Reply(appendRefusal(nil, refusal))
		return
	}
	call.Reply(appendResult(nil, &counter.Result{}))
}

func appendQuota(dst []byte, quota *counter.Quota) []byte {
	dst = appendText(dst, quota.Name)
	dst = binary.AppendUvarint(dst, uint64(quota.CallsMax))
	dst = binary.AppendUvarint(dst, uint64(quota.Window/time.Second))
	dst = binary.AppendUvarint(dst, uint64(quota.Remaining))
	return binary.AppendUvarint(dst, uint64(quota.RetryAfter.Milliseconds()))
}

func appendUsers(dst []byte, users []string) []byte {
	if len(users) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(len(users)))
	for _, user := range users {
		dst = appendText(dst, user)
	}
	return dst
}

func appendReadIndex(dst []byte, index uint64, verdicts []callVerdict) []byte {
	if len(verdicts) == 0 {
		return appendResult(dst, &counter.Result{Revision: index})
	}
	dst = append(dst, replyReadIndex)
	dst = binary.AppendUvarint(dst, index)
	dst = binary.AppendUvarint(dst, uint64(len(verdicts)))
	for i := range verdicts {
		admitted := byte(0)
		if verdicts[i].OK {
			admitted = 1
		}
		dst = appendQuota(append(dst, admitted), &verdicts[i].Quota)
	}
	return dst
}

func appendText(dst []byte, text string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(text)))
	return append(dst, text...)
}

// decodeReply decodes the result of appendResult or appendRefusal. It returns an error if
// the bytes are neither.
func decodeReply(data []byte) (result counter.Result, refusal *counter.Error, err error) {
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

// refusalIn returns the refusal in a reply, or nil if the reply is a result.
func refusalIn(reply []byte) error {
	_, refusal, err := decodeReply(reply)
	if refusal != nil {
		return refusal
	}
	return err
}

// decodeUsers decodes the result of appendUsers.
func decodeUsers(data []byte) ([]string, error) {
	if len(data) == 0 {
		return nil, nil
	}
	d := newReplyDecoder(data)
	count := d.countUpTo(readersMax)
	users := make([]string, 0, count)
	for i := 0; i < count && d.Err == nil; i++ {
		users = append(users, d.text())
	}
	if d.End() != nil || count == 0 {
		return nil, errReply
	}
	return users, nil
}

// decodeReadIndex decodes the answer to a request for a read index. The error may be the
// refusal of the leader.
func decodeReadIndex(data []byte) (index uint64, verdicts []callVerdict, err error) {
	if len(data) == 0 || data[0] != replyReadIndex {
		result, refusal, err := decodeReply(data)
		if err == nil && refusal != nil {
			err = refusal
		}
		return result.Revision, nil, err
	}
	d := newReplyDecoder(data[1:])
	index = d.Uvarint()
	count := d.countUpTo(readersMax)
	verdicts = make([]callVerdict, 0, count)
	for i := 0; i < count && d.Err == nil; i++ {
		admitted := d.Byte()
		if admitted > 1 {
			d.Fail(errReply)
		}
		verdicts = append(verdicts, callVerdict{OK: admitted == 1, Quota: *d.quota()})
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
		flags := d.Byte()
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
