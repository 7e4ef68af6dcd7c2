package fsm_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
)

var rewrite = flag.Bool("rewrite", false, "write testdata/*.hex anew; only for a new level")

// commands has one command of each type with all its fields set. The golden files contain their
// encodings.
func commands() map[string]fsm.Command {
	seen := counter.Reading{ModRevision: 7, Counters: []counter.Counter{by("a", -1), by("b", 2)}, Expires: map[string]int64{"b": 1000}}
	return map[string]fsm.Command{
		"mutation": {Type: fsm.TypeMutation, TimeMs: 1_764_000_000_123, Mutation: counter.Mutation{
			Batch: true, Caller: counter.Caller{User: "ada"}, RequestID: "r-1", IdempotencyKey: "0198c5f0-0000-7000-8000-000000000001",
			Operations: []counter.Operation{
				{Kind: counter.Set, Group: "room:1", Counters: []counter.Counter{by("likes", math.MaxInt64), by("emoji 😀", -1)},
					Condition: counter.AtModRevision(1 << 40)},
				{Kind: counter.Increase, Group: "room:1", Counters: []counter.Counter{by("likes", 0)}},
				{Kind: counter.Decrease, Group: "room:2", Counters: []counter.Counter{by("a/b", math.MinInt64)}},
				{Kind: counter.Delete, Group: "room:3", Keys: []string{"x", "y"}},
				{Kind: counter.Delete, Group: "room:4", All: true},
			}}},
		"increase": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{
			Operations: []counter.Operation{{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{by("a", 1)}}}}},
		"limited": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Caller: counter.Caller{User: "ada", Limited: true},
			Operations: []counter.Operation{{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{by("a", 1)}}}}},
		"bounds": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Batch: true, Operations: []counter.Operation{
			{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{by("a", 1)}, Bounds: counter.Bounds{}.WithMax(1000)},
			{Kind: counter.Decrease, Group: "g", Counters: []counter.Counter{by("a", 1)}, Bounds: counter.Bounds{Clamp: true}.WithMin(-1).WithMax(math.MaxInt64)},
		}}},
		"expiry": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Batch: true, Operations: []counter.Operation{
			{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{by("a", 1)}, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 86_400_000, IfNone: true}},
			{Kind: counter.Set, Group: "g", Counters: []counter.Counter{by("a", 1)}, Expiry: counter.Expiry{Rule: counter.ExpireAt, Ms: 1_798_761_600_000}},
			{Kind: counter.Set, Group: "g", Counters: []counter.Counter{by("a", 1)}, Expiry: counter.Expiry{Rule: counter.ExpireNever}},
		}}},
		"holds": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Batch: true, Operations: []counter.Operation{
			held("order-17", 600_000, atLeast(0, decrease("show-7", by("seats", 2)))), confirm("show-7", "order-17"), release("show-7", "order-18"),
		}}},
		"independent": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Independent: true, Operations: []counter.Operation{
			{Kind: counter.Increase, Group: "g", Counters: []counter.Counter{by("a", 1)}},
			{Kind: counter.Increase, Group: "h", Counters: []counter.Counter{by("a", 0)}, Expiry: counter.Expiry{Rule: counter.ExpireNever, Existing: true}},
		}}},
		"contributions": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Batch: true, Operations: []counter.Operation{
			{Kind: counter.Contribute, Group: "g", Counters: []counter.Counter{by("yes", 1)}, Contributor: "ann", Exclusive: []string{"yes", "no"}, Existing: true},
			{Kind: counter.IncreaseContribution, Group: "g", Counters: []counter.Counter{by("a", 5)}, Contributor: "ann", ContributionMax: 10},
			withdraw("ann", "g", "a"),
		}}},
		"keep": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Batch: true, Operations: []counter.Operation{
			keeping(counter.KeepHighest, contribute("ann", "day:7", by("score", 300))), keeping(counter.KeepLowest, set("g", by("a", 1))),
		}}},
		"settle": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Operations: []counter.Operation{confirm("g", "call-81", by("tokens", 1200))}}},
		"tiebreak": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Operations: []counter.Operation{
			{Kind: counter.Contribute, Group: "g", Counters: []counter.Counter{by("a", 1)}, Contributor: "ann", Tiebreak: 258},
		}}},
		"once": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Batch: true, Operations: []counter.Operation{
			once("show:7", "payment-17", 72*hour), confirm("show:7", "order-17"),
		}}},
		"decision": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{IdempotencyKey: "k",
			Operations: []counter.Operation{{Kind: counter.Increase, Group: "g\x1e1", Counters: []counter.Counter{by("a", 1)}, Inherit: true}},
			Decision: &counter.Decision{Request: counter.Digest{1, 2}, Reply: ":1\r\n", Premises: []counter.Premise{
				{Group: "g", Aspect: counter.AspectShape, Digest: seen.Digest(counter.AspectShape)},
				{Group: "g", Aspect: counter.AspectValues, Digest: seen.Digest(counter.AspectValues)},
				{Group: "g", Aspect: counter.AspectRevision, Digest: seen.Digest(counter.AspectRevision)},
			}}}},
		"rename": {Type: fsm.TypeMutation, TimeMs: 1, Mutation: counter.Mutation{Operations: []counter.Operation{remove("g")},
			Decision: &counter.Decision{Premises: []counter.Premise{
				{Group: "g", Aspect: counter.AspectUnheld, Key: "a"}, {Group: "g", Aspect: counter.AspectUnshared, Key: "b"},
			}}}},
		"ranking": {Type: fsm.TypeRanking, TimeMs: 1, Ranking: counter.Ranking{Name: "busy", Prefix: "live:", Key: "viewers"}},
		"expire":  {Type: fsm.TypeExpire, TimeMs: 1, ExpireMax: 1000},
		"term":    {Type: fsm.TypeTerm, TimeMs: -1, ClusterID: "c-1", Level: 1},
		"member":  {Type: fsm.TypeMember, TimeMs: math.MaxInt64, Member: fsm.Member{ID: "n1", Incarnation: "i-1"}},
		"removed": {Type: fsm.TypeMember, TimeMs: math.MinInt64, Member: fsm.Member{ID: "n1", Incarnation: "i-1", Removed: true}},
		"level":   {Type: fsm.TypeLevel, TimeMs: 1, Level: 1, Held: true},
	}
}

// TestCommandBytes compares the encoding with golden files. They must never change, because old
// logs must remain readable.
func TestCommandBytes(t *testing.T) {
	for name, command := range commands() {
		t.Run(name, func(t *testing.T) {
			golden(t, fmt.Sprintf("command-v%d-%s", command.Append(nil)[0], name), command.Append(nil))
			decoded, err := fsm.DecodeCommand(command.Append(nil))
			if err != nil || !reflect.DeepEqual(decoded, command) {
				t.Errorf("decoded = %+v, %v\nwant %+v", decoded, err, command)
			}
			if got := command.Append([]byte("before")); !bytes.Equal(got, append([]byte("before"), command.Append(nil)...)) {
				t.Errorf("Append does not append")
			}
		})
	}
}

// golden compares data with testdata/name.hex.
func golden(t *testing.T, name string, data []byte) {
	t.Helper()
	path := filepath.Join("testdata", name+".hex")
	if *rewrite {
		if err := os.WriteFile(path, []byte(dump(data)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := dump(data); got != string(want) {
		t.Errorf("the bytes differ from %s:\n%s\nwant\n%s", path, got, want)
	}
}

// dump writes data in lines of 32 bytes.
func dump(data []byte) string {
	var text strings.Builder
	for len(data) > 0 {
		line := data[:min(32, len(data))]
		data = data[len(line):]
		text.WriteString(hex.EncodeToString(line) + "\n")
	}
	return text.String()
}

// TestNoFieldIsForgotten sets one field after the other and checks that it survives encoding. It
// fails for new fields that the codec does not support.
func TestNoFieldIsForgotten(t *testing.T) {
	full := commands()["mutation"]
	full.Mutation.Limited, full.Mutation.Independent = true, true
	full.Mutation.Operations = full.Mutation.Operations[:1]
	operation := &full.Mutation.Operations[0]
	operation.Keys, operation.All = []string{"x"}, true
	operation.Expiry, operation.Hold = counter.Expiry{Rule: counter.ExpireAfter, IfNone: true, Existing: true, Ms: 1}, "h"
	operation.Bounds = counter.Bounds{Clamp: true}.WithMin(1).WithMax(2)
	operation.Existing, operation.Contributor, operation.Exclusive, operation.ContributionMax = true, "ann", []string{"y"}, 1
	operation.Tiebreak, operation.ID = 1, "i"
	operation.Inherit, operation.Whole, full.Mutation.Decision = true, true, commands()["decision"].Mutation.Decision
	operation.Keep = counter.KeepLowest
	wantDecoded(t, full)
	full.Mutation.Decision.Premises[0].Key = commands()["rename"].Mutation.Decision.Premises[0].Key // it replaces the digest
	wantFieldsSet(t, reflect.ValueOf(full.Mutation), "Mutation")

	member := commands()["removed"]
	wantFieldsSet(t, reflect.ValueOf(member.Member), "Member")
	wantDecoded(t, member)

	// Each field of a command is in one of its types.
	all := fsm.Command{Type: member.Type, TimeMs: member.TimeMs, Mutation: full.Mutation, ClusterID: commands()["term"].ClusterID, Level: 1, Held: true, Member: member.Member, ExpireMax: 1,
		Ranking: commands()["ranking"].Ranking}
	wantFieldsSet(t, reflect.ValueOf(all), "Command")
}

func wantDecoded(t *testing.T, want fsm.Command) {
	t.Helper()
	if got, err := fsm.DecodeCommand(want.Append(nil)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded = %+v, %v\nwant %+v", got, err, want)
	}
}

// wantFieldsSet fails for every field, at any depth, that has its zero value.
func wantFieldsSet(t *testing.T, v reflect.Value, path string) {
	t.Helper()
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			wantFieldsSet(t, v.Field(i), path+"."+v.Type().Field(i).Name)
		}
	case reflect.Slice:
		if v.Len() == 0 {
			t.Errorf("%s is empty", path)
			return
		}
		wantFieldsSet(t, v.Index(0), path+"[0]")
	default:
		if v.IsZero() {
			t.Errorf("%s is not set: does the codec know it?", path)
		}
	}
}

func TestStamp(t *testing.T) {
	for name, command := range commands() {
		encoded := command.Append(nil)
		if err := fsm.Stamp(encoded, 42); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		command.TimeMs = 42
		if !bytes.Equal(encoded, command.Append(nil)) {
			t.Errorf("%s: a stamped command differs from one encoded with the time", name)
		}
		encoded[len(encoded)-1]++
		damaged := bytes.Clone(encoded)
		if err := fsm.Stamp(encoded, 43); !errors.Is(err, fsm.ErrCorrupt) || !bytes.Equal(encoded, damaged) {
			t.Errorf("%s: Stamp of a damaged command gives %v", name, err)
		}
	}
	for length := range 14 {
		if err := fsm.Stamp(make([]byte, length), 1); !errors.Is(err, fsm.ErrCorrupt) {
			t.Errorf("Stamp of %d bytes gives %v", length, err)
		}
	}
}

func TestDamagedCommands(t *testing.T) {
	for name, command := range commands() {
		encoded := command.Append(nil)
		for i := range encoded {
			for bit := range 8 {
				encoded[i] ^= 1 << bit
				if _, err := fsm.DecodeCommand(encoded); !errors.Is(err, fsm.ErrCorrupt) {
					t.Errorf("%s with bit %d of byte %d flipped: %v", name, bit, i, err)
				}
				encoded[i] ^= 1 << bit
			}
			if _, err := fsm.DecodeCommand(encoded[:i]); !errors.Is(err, fsm.ErrCorrupt) {
				t.Errorf("%s cut to %d bytes: %v", name, i, err)
			}
		}
	}
}

// TestMalformedCommands decodes bytes that have a correct checksum but that Append never writes.
func TestMalformedCommands(t *testing.T) {
	const noTime = "\x00\x00\x00\x00\x00\x00\x00\x00"
	many := "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"
	for _, c := range []struct {
		name, body string
		want       error
	}{
		{"good", "\x01\x02" + noTime + "\x01c", nil},
		{"level 0", "\x00\x02" + noTime + "\x01c", fsm.ErrUnknownLevel},
		{"a higher level", string(rune(fsm.HighestLevel+1)) + "\x02" + noTime + "\x01c", fsm.ErrUnknownLevel},
		{"bounds at level 1", "\x01\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x02\x04\x00\x00\x00\x00\x02", fsm.ErrCorrupt},
		{"bounds at level 2", "\x02\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x02\x04\x00\x00\x00\x00\x02", nil},
		{"no bounds at level 2", "\x02\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x02\x00\x00\x00\x00\x00", fsm.ErrCorrupt},
		{"a hold without an ID", "\x02\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x02\x80\x00\x00\x00\x00\x00", fsm.ErrCorrupt},
		{"keep at level 4", "\x04\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x81\x00\x00\x00\x00\x00\x10", fsm.ErrCorrupt},
		{"keep at level 5", "\x05\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x81\x00\x00\x00\x00\x00\x10", nil},
		{"an unknown keep", "\x05\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x81\x00\x00\x00\x00\x00\x30", fsm.ErrCorrupt},
		{"a confirm at level 1", "\x01\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x05\x00\x00\x00\x00\x00", fsm.ErrCorrupt},
		{"an expire at level 1", "\x01\x05" + noTime + "\x01", fsm.ErrCorrupt},
		{"an unknown expiry", "\x02\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x01\x20\x00\x00\x00\x00\x04\x02", fsm.ErrUnknownType},
		{"no expiry", "\x02\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x01\x20\x00\x00\x00\x00\x00", fsm.ErrUnknownType},
		{"type 0", "\x01\x00" + noTime, fsm.ErrUnknownType},
		{"type 99", "\x01\x63" + noTime, fsm.ErrUnknownType},
		{"no body", "\x01\x01" + noTime, fsm.ErrCorrupt},
		{"something left over", "\x01\x02" + noTime + "\x01cc", fsm.ErrCorrupt},
		{"a text that is too long", "\x01\x02" + noTime + "\x02c", fsm.ErrCorrupt},
		{"a text of 2^64-1 bytes", "\x01\x02" + noTime + many, fsm.ErrCorrupt},
		{"a longer spelling of a number", "\x01\x02" + noTime + "\x81\x00c", fsm.ErrCorrupt},
		{"a number over 64 bits", "\x01\x02" + noTime + "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", fsm.ErrCorrupt},
		{"a number without end", "\x01\x02" + noTime + strings.Repeat("\x80", 11), fsm.ErrCorrupt},
		{"an unknown flag of a level", "\x01\x04" + noTime + "\x02", fsm.ErrCorrupt},
		{"an unknown flag of a member", "\x01\x03" + noTime + "\x02\x01n\x01i", fsm.ErrCorrupt},
		{"an unknown flag of a mutation", "\x01\x01" + noTime + "\x04\x00\x00\x00\x00", fsm.ErrCorrupt},
		{"an unknown kind of operation", "\x01\x01" + noTime + "\x00\x00\x00\x00\x01" + "\xff\x00\x00\x00\x00\x00", fsm.ErrUnknownType},
		{"2^64-1 operations", "\x01\x01" + noTime + "\x00\x00\x00\x00" + many, fsm.ErrCorrupt},
		{"2^64-1 counters", "\x01\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x01\x00\x00\x00" + many + "\x00", fsm.ErrCorrupt},
		{"2^64-1 keys", "\x01\x01" + noTime + "\x00\x00\x00\x00\x01" + "\x04\x00\x00\x00\x00" + many, fsm.ErrCorrupt},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, err := fsm.DecodeCommand(checksummed([]byte(c.body))); !errors.Is(err, c.want) {
				t.Errorf("error = %v, want %v", err, c.want)
			}
		})
	}
}

// TestDecodeAllocatesInProportion decodes commands with the highest element counts that the
// decoder accepts.
func TestDecodeAllocatesInProportion(t *testing.T) {
	body := []byte("\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x80\x80\x04" + strings.Repeat("\x00", 6<<16))
	encoded := checksummed(body)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := fsm.DecodeCommand(encoded); err == nil {
		t.Error("operations of kind 0 are accepted")
	}
	runtime.ReadMemStats(&after)
	if got, limit := after.TotalAlloc-before.TotalAlloc, uint64(60*len(encoded)); got > limit {
		t.Errorf("%d bytes allocated for a command of %d", got, len(encoded))
	}
}

func TestDecodedCommandSharesNothing(t *testing.T) {
	command := commands()["mutation"]
	encoded := command.Append(nil)
	decoded, err := fsm.DecodeCommand(encoded)
	if err != nil {
		t.Fatal(err)
	}
	clear(encoded)
	if !reflect.DeepEqual(decoded, command) {
		t.Error("the command changed with the bytes that it was decoded from")
	}
}

// FuzzDecodeCommand decodes anything. Every other input gets a correct checksum, which the fuzzer
// would not find.
func FuzzDecodeCommand(f *testing.F) {
	for _, command := range commands() {
		encoded := command.Append(nil)
		f.Add(encoded, false)
		f.Add(encoded[:len(encoded)-4], true)
	}
	f.Fuzz(func(t *testing.T, data []byte, seal bool) {
		if seal {
			data = checksummed(bytes.Clone(data))
		}
		command, err := fsm.DecodeCommand(data)
		if err != nil {
			if !errors.Is(err, fsm.ErrCorrupt) && !errors.Is(err, fsm.ErrUnknownLevel) && !errors.Is(err, fsm.ErrUnknownType) {
				t.Fatalf("an error of no kind: %v", err)
			}
			return
		}
		if got := command.Append(nil); !bytes.Equal(got, data) {
			t.Fatalf("%x decodes to %+v, which encodes to %x", data, command, got)
		}
		if err := fsm.Stamp(data, command.TimeMs); err != nil {
			t.Fatal(err)
		}
	})
}
