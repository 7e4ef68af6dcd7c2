package textfile_test

import (
	"errors"
	"strings"
	"testing"

	"tally/internal/encoding/textfile"
)

func TestExplainSpaces(t *testing.T) {
	for text, want := range map[string]string{
		"a:\n \tb: 1":      "wrong; line 2 is indented with a tab",
		"a:\u00a01":        "wrong; line 1 has a no-break space",
		"a:\t1 # 5\u00a0s": "wrong",
	} {
		err := textfile.ExplainSpaces([]byte(text), errors.New("wrong"))
		if got, _, _ := strings.Cut(err.Error(), ","); got != want {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
		if err := textfile.ExplainSpaces([]byte(text), nil); err != nil {
			t.Errorf("%q is refused: %v", text, err)
		}
	}
}
