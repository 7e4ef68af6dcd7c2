package message

import (
	"reflect"
	"testing"

	"tally/counter"
	"tally/internal/state/draft"
)

func FuzzDecodeTransaction(f *testing.F) {
	full := &draft.Transaction{
		User: "ann", Limited: true, RequestID: "r", IdempotencyKey: "k", Request: counter.Digest{1},
		Watched: []draft.Watch{{Group: "g", ModRevision: 7}}, WatchedAt: 9, Program: []byte("p"),
	}
	if got, err := DecodeTransaction(AppendTransaction(nil, full)); err != nil || !reflect.DeepEqual(got, full) {
		f.Errorf("decoded as %+v, %v", got, err)
	}
	f.Add(AppendTransaction(nil, full))
	f.Fuzz(func(t *testing.T, data []byte) {
		decoded, err := DecodeTransaction(data)
		if err != nil {
			return
		}
		if again, err := DecodeTransaction(AppendTransaction(nil, decoded)); err != nil || !reflect.DeepEqual(again, decoded) {
			t.Errorf("%+v is decoded as %+v, %v", decoded, again, err)
		}
	})
}
