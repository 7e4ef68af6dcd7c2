package sorted

import (
	"fmt"
	"testing"
)

func TestMeterMeasuresRanges(t *testing.T) {
	counts := []int64{1, 0, 127, 128, 129, 50_000, 3, 1000, 0, 40_000} // parts of a page, up to several chunks
	var m Map
	for i, count := range counts {
		for j := range count {
			m.Put(fmt.Appendf(nil, "%d:%06d", i, j), []byte("value"))
		}
	}
	var total int64
	meter := m.MeterFrom(nil)
	for i, want := range counts {
		prefix := fmt.Appendf(nil, "%d:", i)
		count, size := meter.Take(prefix)
		alone, _ := m.MeterFrom(prefix).Take(prefix)
		if count != want || alone != want || size < 5*want {
			t.Errorf("range %d has %d entries in %d bytes, and %d for a new meter; want %d", i, count, size, alone, want)
		}
		total += size
	}
	if rounding := m.Bytes() - total; rounding < 0 || rounding > int64(len(counts)) {
		t.Errorf("the ranges take %d bytes, and the map %d", total, m.Bytes())
	}
	if count, size := new(Map).MeterFrom(nil).Take(nil); count != 0 || size != 0 {
		t.Errorf("an empty map has %d entries in %d bytes", count, size)
	}
}
