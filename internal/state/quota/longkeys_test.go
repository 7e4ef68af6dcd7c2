package quota_test

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
)

// Each page of a map stores one whole key, and withdrawals leave fewer entries to pay for it. Without the
// surcharge for long keys in fsm/ledgercharges.go, this tenant would use more than twice its charge.
func TestChargeForALongKeyAfterWithdrawals(t *testing.T) {
	l := newLeader(map[string]uint64{"t:*:": 1 << 30})
	group := counter.GroupOfKey(0, "t:a:"+strings.Repeat("g", 1500))
	for _, value := range []int64{1, 0} {
		l.load(t, 16, func(batch int) (list operations) {
			for i := 128 * batch; i < 128*(batch+1); i++ {
				if value == 1 || i%2 != 0 {
					list = append(list, contribution(group, "value", fmt.Sprintf("%05d", i), value))
				}
			}
			return list
		})
	}
	if used, charge := l.bytes("t:a:"), l.totals().Of("t:a:")[0].Bytes; used >= 2*charge {
		t.Errorf("%d bytes are charged as %d", used, charge)
	}
}
