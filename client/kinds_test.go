package client_test

import (
	"reflect"
	"strings"
	"testing"

	"tally/client"
	"tally/counter"
)

// TestKindsHaveMethods checks that each kind of operation has a method.
func TestKindsHaveMethods(t *testing.T) {
	for _, info := range counter.AllKinds() {
		if info.Guards {
			continue
		}
		name := ""
		for word := range strings.SplitSeq(info.Word, "-") {
			name += strings.ToUpper(word[:1]) + word[1:]
		}
		if info.EndsHold {
			name += "Hold"
		}
		if _, found := reflect.TypeFor[*client.Client]().MethodByName(name); !found {
			t.Errorf("Client has no method %s", name)
		}
	}
}
