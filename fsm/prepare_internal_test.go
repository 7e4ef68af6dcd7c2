package fsm

import (
	"testing"

	"tally/counter"
)

func FuzzFirstGroup(f *testing.F) {
	c := Command{Type: TypeMutation, Mutation: counter.Mutation{
		IdempotencyKey: "key",
		Operations:     []counter.Operation{{Kind: counter.Delete, Group: "room", All: true}},
	}}
	c.Mutation.User = "ann"
	f.Add(c.Append(nil))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		got := string(firstGroup(data))
		c, err := DecodeCommand(data)
		if operations := c.Mutation.Operations; err == nil && len(operations) > 0 && got != operations[0].Group {
			t.Errorf("the first group is %q, want %q", got, operations[0].Group)
		}
	})
}
