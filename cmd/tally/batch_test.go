package main

import (
	"bytes"
	"context"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
)

// FuzzBatch: every accepted operation has a known kind and no key twice.
func FuzzBatch(f *testing.F) {
	for _, seed := range []string{
		`[]`, `{"operations":[]}`, `[{"op":"set","group":"g","counters":{"a":1,"b":"-2"}}]`,
		`{"operations":[{"op":"delete","group":"g","all":true},{"op":"delete","group":"g","keys":["a"]}]}`,
		`[{"op":"increase","group":"g","counters":{"a":1e3}}]`, `[{"op":"set","group":"g","counters":[1]}]`,
		`[{"op":"set","group":"g","counters":null}]`, `[] []`, `{"operations":[{}]}`, "\xff", `"operations"`, ``,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		operations, err := parseBatch(text)
		if err != nil {
			return
		}
		for _, o := range operations {
			if o.Kind.String() == "" {
				t.Fatalf("%q: kind %d", text, o.Kind)
			}
			seen := map[string]bool{}
			for _, c := range o.Counters {
				if seen[c.Key] {
					t.Fatalf("%q: %q is named twice", text, c.Key)
				}
				seen[c.Key] = true
			}
		}
	})
}

func TestBatchKeepsValues(t *testing.T) {
	operations, err := parseBatch([]byte(`[{"op":"decrease","group":"g","counters":{"z":"9223372036854775807","a":-1}},{"op":"delete","group":"h","keys":["k"]}]`))
	if err != nil || len(operations) != 2 {
		t.Fatalf("got %v, %v", operations, err)
	}
	first, second := operations[0], operations[1]
	if first.Kind != counter.Decrease || !slices.Equal(first.Counters, []counter.Counter{{Key: "a", Value: -1}, {Key: "z", Value: 9223372036854775807}}) {
		t.Errorf("got %+v", first)
	}
	if second.Kind != counter.Delete || second.Group != "h" || len(second.Keys) != 1 || second.Keys[0] != "k" || second.Counters != nil {
		t.Errorf("got %+v", second)
	}
}

func TestBatchIgnoresUnsetFields(t *testing.T) {
	const increase, remove, confirm = `"op":"increase","group":"g","counters":{"n":"9007199254740993"}`, `"op":"delete","group":"g","keys":["n"]`, `"op":"confirm","group":"g","hold":"h"`
	for _, c := range [][2]string{
		{increase, `"keys":null,"all":null,"clamp":null,"existing":null,"exclusive":null`},
		{remove, `"counters":null,"all":null`},
		{remove, `"counters":{ }`},
		{confirm, `"counters":{},"keys":null`},
	} {
		want, _ := parseBatch([]byte("[{" + c[0] + "}]"))
		if got, err := parseBatch([]byte("[{" + c[1] + "," + c[0] + "}]")); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", c, got, err, want)
		}
	}
}

func TestMistakesInABatchAreDescribed(t *testing.T) {
	for text, want := range map[string]string{
		``:                                    "it is empty",
		" \n":                                 "it is empty",
		`5`:                                   "wrong type",
		`"x"`:                                 "wrong type",
		`{"op":"increase","group":"g"}`:       "put operations in brackets",
		`{"operations":{"op":"increase"}}`:    "wrong type, in /operations",
		`{"operations":[],"more":1}`:          "put operations in brackets: [{...}, {...}], in /more",
		`[1]`:                                 `operation 0 of the batch, counted from 0, in "operations": an operation is a number`,
		`[{"op":5}]`:                          `"op" is a number`,
		`[{"op":"delete","keys":"x"}]`:        `"keys" is a string`,
		`[{"op":"delete","all":"yes"}]`:       `"all" is a string`,
		`[{"op":"set","grop":"g"}]`:           `unknown field "grop"; did you mean "group"?`,
		`[{"op":"set","counters":{"x":1}}`:    "the JSON is incomplete",
		`[] x`:                                "at byte 3",
		`[{'op':1}]`:                          "at byte 2, in /0",
		`[{"op":"set"},]`:                     "at byte 13",
		`[{"op":"set","op":"set"}]`:           "duplicate object member name, at byte 13, in /0/op",
		`[{"counters":{"x":1,"x":2}}]`:        "duplicate object member name, at byte 20, in /0/counters/x",
		"[{\"group\":\"\xff\"}]":              "invalid UTF-8",
		`[{"op":"add"}]`:                      `unknown operation "add"`,
		`[{"op":"set","counters":{"x":1.5}}]`: `in "counters.x"`,
		`[{"op":"increase","max":null}]`:      `in "max": a value is null; send a whole number`,
	} {
		_, err := parseBatch([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
			continue
		}
		for _, internal := range []string{"Go ", "main.", "json:", "jsontext", "unmarshal"} {
			if strings.Contains(err.Error(), internal) {
				t.Errorf("%s: %v, which has %q in it", text, err, internal)
			}
		}
	}
}

// TestCtrlCEndsReadingOfABatch, although a blocked read cannot be cancelled.
func TestCtrlCEndsReadingOfABatch(t *testing.T) {
	in, terminal := io.Pipe()
	defer func() { _ = terminal.Close() }()
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	var stderr bytes.Buffer
	ended := make(chan int, 1)
	go func() {
		p := &program{Stdin: in, Stdout: io.Discard, Stderr: &stderr}
		ended <- p.Run(ctx, []string{"batch", "-e", "127.0.0.1:1"})
	}()
	select {
	case code := <-ended:
		if code != exitInterrupted {
			t.Errorf("exit code %d, want %d: %s", code, exitInterrupted, stderr.String())
		}
	case <-time.After(10 * time.Second):
		t.Error("it still reads 10 s after Ctrl-C")
	}
}

// TestEmptyOptionsOfABatchAreRefused: without its hold, a ttl would delete the whole counter.
func TestEmptyOptionsOfABatchAreRefused(t *testing.T) {
	for _, options := range []string{`"hold":"","ttl":"10m"`, `"hold":null,"ttl":"10m"`, `"ttl":""`, `"ttlIfNone":null`} {
		if operations, err := parseBatch([]byte(`[{"op":"decrease","group":"g","counters":{"a":1},` + options + `}]`)); err == nil {
			t.Errorf("%s: got %+v", options, operations)
		}
	}
}
