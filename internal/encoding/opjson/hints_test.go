package opjson

import (
	"strings"
	"testing"
)

// TestMistakesGetAHint has what users write after they have read examples of the JavaScript client.
func TestMistakesGetAHint(t *testing.T) {
	for text, want := range map[string]string{
		`{"op":"decrease","group":"g","key":"seats","value":2}`:     `"counters":{`,
		`{"op":"increase","group":"g","counters":{},"once":"paid"}`: `{"op":"once",`,
		`{"op":"once","group":"g","id":"paid","ttl":"7"}`:           `neither a duration`,
	} {
		var d Decoder
		if _, err := d.OperationOf([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// TestNullAmountsOfAConfirm checks the advice, because a confirm keeps all of what it does not name.
func TestNullAmountsOfAConfirm(t *testing.T) {
	for text, mayLeaveOut := range map[string]bool{
		`{"op":"confirm","group":"g","hold":"h","counters":null}`:       false,
		`{"counters":null,"group":"g","hold":"h","op":"confirm"}`:       false,
		`{"op":"confirm","group":"g","hold":"h","counters":{"a":null}}`: false,
		`{"counters":null,"group":"g","hold":"h","op":"release"}`:       true,
	} {
		var d Decoder
		_, err := d.OperationOf([]byte(text))
		if err == nil || !strings.Contains(err.Error(), "is null") || strings.Contains(err.Error(), "leave it out") != mayLeaveOut {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
