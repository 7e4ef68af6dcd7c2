package main

import (
	"strings"
	"testing"
)

func TestLikesIn(t *testing.T) {
	const (
		reset = `{"type":"reset","counters":{"gifts":1,"likes":20}}`
		likes = `{"key":"likes","value":21},{"key":"likes","value":22}`
		gift  = `{"key":"gifts","value":99}`
	)
	for message, want := range map[string]int64{
		`{"changed":{"0":{"counters":{"likes":"8"}}}}`:         8,
		`{"changed":{"0":{"counters":{"gifts":1,"likes":7}}}}`: 7,
		`{"events":[` + reset + `]}`:                           20,
		`{"events":[` + reset + `,` + likes + `]}`:             22,
		`{"events":[` + likes + `,` + gift + `]}`:              22,
		`{"events":[` + gift + `]}`:                            0,
	} {
		if got, isReset := likesIn([]byte(message)); got != want || isReset != strings.Contains(message, reset) {
			t.Errorf("%s: %d, %t", message, got, isReset)
		}
	}
}
