package message

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"runtime"
	"testing"
	"time"

	"tally/cluster/internal/limits"
	"tally/counter"
	"tally/internal/replication/peer"
)

func someReplies() [][]byte {
	index := 7
	return [][]byte{
		appendResult(nil, &counter.Result{}),
		appendResult(nil, &counter.Result{Revision: math.MaxUint64, Replayed: true, Outcomes: []counter.Outcome{
			{Group: "g", Counters: []counter.Counter{{Key: "likes", Value: math.MinInt64}, {Key: "❤", Value: math.MaxInt64}}},
			{Group: "g", Counters: []counter.Counter{{Key: "likes", Value: 1}}, Applied: map[string]int64{"likes": math.MinInt64}, Expires: map[string]int64{"likes": 1}},
			{Group: "g", EndedHolds: 20},
			{Group: "g", Counters: []counter.Counter{{Key: "peak", Value: 1}}, Changed: true},
			{Group: "h", Deleted: []string{"a", "b"}},
			{Group: "i", Deleted: []string{}},
			{Group: "j", DeletedCount: 20},
			{Group: "k", Counters: []counter.Counter{{Key: "likes", Value: 1}}, Created: 1},
			{Group: "k", Contributions: []counter.Contribution{{Key: "yes", Value: math.MinInt64, ExpiresMs: 1, Counter: 2, Contributors: 3}, {Key: "no"}}},
			{Group: "k", Refused: &counter.Error{Code: counter.OutOfRange}},
		}}),
		AppendRefusal(nil, &counter.Error{Code: counter.OutOfRange, Detail: "no", Param: "value", Operation: &index, Revision: 9, RetryAfter: time.Second}),
		AppendRefusal(nil, &counter.Error{Code: counter.NotLeader}),
		appendResult(nil, &counter.Result{Revision: 3, Quota: &counter.Quota{Name: "mutations", CallsMax: 20, Window: 5 * time.Second, Remaining: 19, RetryAfter: time.Second}}),
		AppendRefusal(nil, (&counter.Quota{Name: "mutations", CallsMax: 20, Window: time.Hour, RetryAfter: time.Millisecond}).Refusal()),
	}
}

func TestReplyRoundTrip(t *testing.T) {
	index := 0
	result := counter.Result{Revision: 3, Outcomes: []counter.Outcome{
		{Group: "live:1", Counters: []counter.Counter{{Key: "likes", Value: -1}}},
		{Group: "live:1", Counters: []counter.Counter{{Key: "likes", Value: 1}, {Key: "gifts", Value: 0}}, Applied: map[string]int64{"likes": -2, "gifts": 0}, Expires: map[string]int64{"gifts": math.MaxInt64}},
		{Group: "live:1", EndedHolds: 2},
		{Group: "live:1", Counters: []counter.Counter{{Key: "peak", Value: 1}}, Created: 1, Changed: true},
		{Group: "live:2", Deleted: []string{"gifts"}},
		{Group: "live:3", DeletedCount: 20},
		{Group: "live:3", Counters: []counter.Counter{{Key: "gifts", Value: 1}}, Created: 1},
		{Group: "live:3", Contributions: []counter.Contribution{{Key: "yes", Value: -1, ExpiresMs: math.MaxInt64, Counter: math.MinInt64, Contributors: counter.ContributorsMax}, {Key: "no"}}},
		{Group: "live:3", Refused: &counter.Error{Code: counter.OutOfRange, Detail: "too many"}},
	}}
	got, refusal, err := DecodeReply(appendResult(nil, &result))
	if err != nil || refusal != nil || !reflect.DeepEqual(got, result) {
		t.Errorf("result: got %+v, %v, %v", got, refusal, err)
	}
	want := counter.Error{Code: counter.OutOfBounds, Detail: "too few", Key: "seats", Value: 1, Operation: &index, Revision: 12, RetryAfter: 1500 * time.Millisecond, Replayed: true, ServerTimeMs: 1795390019414}
	_, refusal, err = DecodeReply(AppendRefusal(nil, &want))
	if err != nil || !reflect.DeepEqual(*refusal, want) {
		t.Errorf("refusal: got %+v, %v", refusal, err)
	}
}

// Released builds read the flags of an outcome as one byte.
func TestOnlyFlagsOfLevel5TakeMoreThanAByte(t *testing.T) {
	for want, o := range map[string]counter.Outcome{
		"0107010167" + "80" + "0000":     {Group: "g", Refused: &counter.Error{}},
		"0107010167" + "ff8102" + "0000": {Group: "g", Counters: []counter.Counter{}, Changed: true},
	} {
		if got := fmt.Sprintf("%x", appendResult(nil, &counter.Result{Revision: 7, Outcomes: []counter.Outcome{o}})); got[:len(want)] != want {
			t.Errorf("%+v: got %s, want %s", o, got, want)
		}
	}
}

func TestReplyCarriesTheQuota(t *testing.T) {
	quota := counter.Quota{Name: "mutations", CallsMax: 20, Window: 5 * time.Second, RetryAfter: 1200 * time.Millisecond}
	result, _, err := DecodeReply(appendResult(nil, &counter.Result{Revision: 3, Quota: &quota}))
	if err != nil || result.Quota == nil || *result.Quota != quota {
		t.Errorf("of a result: %+v, %v", result.Quota, err)
	}
	want := quota.Refusal()
	_, refusal, err := DecodeReply(AppendRefusal(nil, want))
	if err != nil || !reflect.DeepEqual(refusal, want) {
		t.Errorf("of a refusal: %+v, %v", refusal, err)
	}
	if _, _, err := DecodeReply(append(appendQuota([]byte{replyQuota}, &quota), appendResult(nil, &counter.Result{Quota: &quota})...)); err == nil {
		t.Error("a reply with two quotas is read")
	}
}

func someVerdicts() []limits.Verdict {
	return []limits.Verdict{
		{OK: true, Quota: counter.Quota{Name: "reads", CallsMax: 20, Window: 5 * time.Second, Remaining: 3, RetryAfter: time.Second}},
		{Quota: counter.Quota{Name: "reads", CallsMax: 20, Window: 5 * time.Second, RetryAfter: 17 * time.Millisecond}},
	}
}

func TestReadIndexRoundTrip(t *testing.T) {
	for _, users := range [][]string{nil, {"ann"}, {"ann", "bob", "ann", "zoë"}} {
		if got, err := DecodeUsers(AppendUsers(nil, users)); err != nil || !reflect.DeepEqual(got, users) {
			t.Errorf("users %q: got %q, %v", users, got, err)
		}
	}
	for _, verdicts := range [][]limits.Verdict{nil, someVerdicts()} {
		index, got, err := DecodeReadIndex(AppendReadIndex(nil, math.MaxUint64, verdicts))
		if err != nil || index != math.MaxUint64 || !reflect.DeepEqual(got, verdicts) {
			t.Errorf("%v: got %d, %v, %v", verdicts, index, got, err)
		}
	}
	_, _, err := DecodeReadIndex(AppendRefusal(nil, counter.Errorf(counter.NotLeader, "no")))
	if !errors.Is(err, counter.NotLeader) {
		t.Errorf("a refusal is read as %v", err)
	}
}

func TestReadIndexRefusesEveryTruncation(t *testing.T) {
	answer, question := AppendReadIndex(nil, 300, someVerdicts()), AppendUsers(nil, []string{"ann", "bob"})
	for length := range answer {
		if _, _, err := DecodeReadIndex(answer[:length]); !errors.Is(err, errReply) {
			t.Errorf("an answer cut to %d bytes: error %v", length, err)
		}
	}
	for length := 1; length < len(question); length++ {
		if _, err := DecodeUsers(question[:length]); !errors.Is(err, errReply) {
			t.Errorf("a question cut to %d bytes: error %v", length, err)
		}
	}
	for name, data := range map[string][]byte{"no verdicts": {replyReadIndex, 1, 0}, "an odd verdict": {replyReadIndex, 1, 1, 2, 0, 0, 0, 0, 0}, "a byte too many": append(answer, 0)} {
		if _, _, err := DecodeReadIndex(data); !errors.Is(err, errReply) {
			t.Errorf("%s: error %v", name, err)
		}
	}
	if _, err := DecodeUsers(append(question, 0)); !errors.Is(err, errReply) {
		t.Errorf("a question with a byte too many: error %v", err)
	}
}

// User names can be empty, so a small message could announce millions of them.
func TestQuestionForManyReadersTakesLittleMemory(t *testing.T) {
	const count = 4 << 20
	question := append(binary.AppendUvarint(nil, count), make([]byte, count)...)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := DecodeUsers(question)
	runtime.ReadMemStats(&after)
	if taken := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, errReply) || taken > 1<<20 {
		t.Errorf("error %v, %d bytes of memory", err, taken)
	}
}

func FuzzDecodeReadIndex(f *testing.F) {
	f.Add(AppendReadIndex(nil, 300, someVerdicts()))
	f.Add(AppendReadIndex(nil, 300, nil))
	f.Add(AppendUsers(nil, []string{"ann", "bob"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if users, err := DecodeUsers(data); err == nil {
			if again, err := DecodeUsers(AppendUsers(nil, users)); err != nil || !reflect.DeepEqual(again, users) {
				t.Errorf("%x read as %q, again as %q, %v", data, users, again, err)
			}
		}
		if index, verdicts, err := DecodeReadIndex(data); err == nil {
			index2, again, err := DecodeReadIndex(AppendReadIndex(nil, index, verdicts))
			if err != nil || index2 != index || !reflect.DeepEqual(again, verdicts) {
				t.Errorf("%x read as %d, %v, again as %d, %v, %v", data, index, verdicts, index2, again, err)
			}
		}
	})
}

func TestReplyRefusesEveryTruncation(t *testing.T) {
	for _, reply := range someReplies() {
		for length := range reply {
			if _, _, err := DecodeReply(reply[:length]); !errors.Is(err, errReply) {
				t.Errorf("%x cut to %d bytes: error %v", reply, length, err)
			}
		}
		if _, _, err := DecodeReply(append(bytes.Clone(reply), 0)); !errors.Is(err, errReply) {
			t.Errorf("%x with a byte too many: error %v", reply, err)
		}
	}
}

func FuzzDecodeReply(f *testing.F) {
	for _, reply := range someReplies() {
		f.Add(reply)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		result, refusal, err := DecodeReply(data)
		if err != nil {
			return
		}
		// A decoded reply can be encoded and decoded again.
		again := appendResult(nil, &result)
		if refusal != nil {
			again = AppendRefusal(nil, refusal)
		}
		result2, refusal2, err := DecodeReply(again)
		if err != nil || !reflect.DeepEqual(result, result2) || !reflect.DeepEqual(refusal, refusal2) {
			t.Errorf("%x read as %+v %v, again as %+v %v (%v)", data, result, refusal, result2, refusal2, err)
		}
	})
}

func BenchmarkReply(b *testing.B) {
	result := counter.Result{Revision: 123456, Outcomes: []counter.Outcome{{Group: "group:0000001", Counters: []counter.Counter{{Key: "likes", Value: 42}}}}}
	b.Run("encode", func(b *testing.B) {
		b.ReportAllocs()
		buffer := make([]byte, 0, 256)
		for b.Loop() {
			buffer = appendResult(buffer[:0], &result)
		}
	})
	b.Run("decode", func(b *testing.B) {
		b.ReportAllocs()
		encoded := appendResult(nil, &result)
		for b.Loop() {
			if _, _, err := DecodeReply(encoded); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func TestOutcomeOfForwarding(t *testing.T) {
	for _, test := range []struct {
		err  error
		want counter.Code
	}{
		{fmt.Errorf("dial: %w", peer.ErrNotSent), counter.NoLeader},
		{&peer.RefusedError{Reason: "wrong cluster"}, counter.NoLeader},
		{peer.ErrBroken, counter.OutcomeUnknown},
		{errors.New("read: connection reset by peer"), counter.OutcomeUnknown},
	} {
		if got := forwardOutcome(test.err, "n2"); got.Code != test.want {
			t.Errorf("%v: code %s, want %s", test.err, got.Code, test.want)
		}
	}
}

func TestRefusalKeepsItsReason(t *testing.T) {
	sent := counter.Errorf(counter.StateFull, "other words").WithReason(counter.ReasonQuota)
	if _, refusal, err := DecodeReply(AppendRefusal(nil, sent)); err != nil || refusal.Reason != counter.ReasonQuota {
		t.Errorf("got %#v, %v", refusal, err)
	}
}
