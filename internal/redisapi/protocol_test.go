package redisapi

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// FuzzParseCommand checks that a command survives its encoding, and that a part of it is never taken for
// a whole.
func FuzzParseCommand(f *testing.F) {
	for _, text := range []string{"*1\r\n$4\r\nPING\r\n", "*2\r\n$3\r\nGET\r\n$0\r\n\r\n", "*0\r\n", "*-3\r\n", "*1\r\n$-1\r\n", "*01\r\n$1\r\na\r\n", "PING\r\n", "SET \"a\\x00\" 'b'\n", "*", "*1\r\n$1\r\nabc"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		arguments, size, err := parseCommand(text, nil)
		if err != nil || size == 0 {
			return
		}
		var encoded strings.Builder
		fmt.Fprintf(&encoded, "*%d\r\n", len(arguments))
		for _, argument := range arguments {
			fmt.Fprintf(&encoded, "$%d\r\n%s\r\n", len(argument), argument)
		}
		again, length, err := parseCommand(encoded.String(), nil)
		if err != nil || length != encoded.Len() || !slices.Equal(again, arguments) {
			t.Fatalf("%q is parsed as %q, %d, %v", encoded.String(), again, length, err)
		}
		for cut := range encoded.Len() {
			if _, size, err := parseCommand(encoded.String()[:cut], nil); size != 0 || err != nil {
				t.Fatalf("the first %d bytes of %q: size %d, error %v", cut, encoded.String(), size, err)
			}
		}
	})
}

func FuzzDecodeProgram(f *testing.F) {
	f.Add((&program{atomic: true, protocol: 3, database: 15, token: "t", commands: [][]string{{"GET", "a"}, {"TIME"}}}).append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := decodeProgram(data)
		if err != nil {
			return
		}
		if again, err := decodeProgram(p.append(nil)); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("%+v is decoded as %+v, %v", p, again, err)
		}
	})
}
