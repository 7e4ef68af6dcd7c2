package archive

import "testing"

func TestLagIsZeroOnlyIfNothingIsMissing(t *testing.T) {
	var p progress
	p.reach("series", 7)
	if lag := p.status(7).LagSeconds; lag != 0 {
		t.Errorf("with every change in the archive, the lag is %v", lag)
	}
	if lag := p.status(8).LagSeconds; lag == 0 {
		t.Error("a change that is missing for the first time shows no lag")
	}
}
