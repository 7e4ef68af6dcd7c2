package client_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/encoding/opjson"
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

func TestOptionsHaveCallOptions(t *testing.T) {
	options := map[string]client.CallOption{
		"ttl": client.TTL(time.Hour), "ttlIfNone": client.TTLIfNone(time.Hour), "existing": client.Existing(),
		"min": client.Min(0), "max": client.Max(0), "clamp": client.Clamp(),
		"hold": client.Hold("h"), "exclusive": client.Exclusive("b"), "keep": client.KeepHighest(),
	}
	for _, name := range counter.Kind(0).Options() {
		if options[name] == nil {
			t.Errorf("no CallOption is known for %q; write one in option.go, and list it in this test", name)
			continue
		}
		o := client.OpIncrease("g", map[string]int64{"a": 1}, options[name])
		if sent := string(opjson.AppendOperation(nil, &o)); !strings.Contains(sent, `"`+name+`":`) {
			t.Errorf("the CallOption for %q sends %s", name, sent)
		}
	}
}
