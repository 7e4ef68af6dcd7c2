package members

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// A full list must still renew its nodes, or the wait would end while they keep calling.
func TestOldNodesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes oldNodes
		for i := range oldNodesMax + 1 {
			nodes.add("n"+strconv.Itoa(i), "host:9101")
		}
		if heard := nodes.heardWithin(oldClusterSilence); len(heard) != oldNodesMax {
			t.Errorf("%d nodes are recorded, want %d", len(heard), oldNodesMax)
		}
		time.Sleep(oldClusterSilence - time.Second)
		nodes.add("n0", "host:9101")
		time.Sleep(time.Second)
		if heard, want := nodes.heardWithin(oldClusterSilence), []string{"n0 at host:9101"}; !slices.Equal(heard, want) {
			t.Errorf("the running nodes are %q, want %q", heard, want)
		}
	})
}
