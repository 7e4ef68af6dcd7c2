package lifecycle

import (
	"strings"
	"testing"

	"tally/cluster/internal/message"
)

func TestRecoveryAdviceComparesTermsFirst(t *testing.T) {
	self := message.NodeInfo{ID: "n2", Term: 9, LastTerm: 3, LastIndex: 50}
	for _, tt := range []struct {
		term, index uint64
		want        string
	}{
		{4, 40, "recover n1, which has the newest log (term 4, entry 40)"},
		{2, 60, "recover n2,"}, // n1 has entries of a deposed leader
		{3, 49, "recover n2,"},
		{3, 50, "recover n1,"},          // all nodes name the same one
		{0, 40, "n1:9101 with --peers"}, // without the flag, a node reports no term
	} {
		other := Answer{
			Address: "n1:9101",
			Info:    message.NodeInfo{ID: "n1", Members: []string{"n1", "n2"}, LastTerm: tt.term, LastIndex: tt.index},
		}
		if got := recoveryAdvice(self, []Answer{other}); !strings.Contains(got, tt.want) {
			t.Errorf("with n1 at term %d and entry %d: %q lacks %q", tt.term, tt.index, got, tt.want)
		}
	}
}
