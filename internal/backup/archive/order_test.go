package archive_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
)

func TestNewestSeries(t *testing.T) {
	type end struct {
		series   string
		revision uint64
		hour     int // of the last upload
		ahead    int // hours by which log time was ahead
	}
	const restored, restoredLater = 1_700_000_000_000_000, 1_700_000_060_000_000
	a, b := strings.Repeat("a", 32), strings.Repeat("b", 32)
	for name, test := range map[string]struct{ abandoned, live end }{
		"restored":                           {end{b, 900, 1, 0}, end{a, restored, 2, 0}},
		"time was reset":                     {end{b, 900, 1, 8}, end{a, restored, 2, 0}},
		"restored, and then time was reset":  {end{b, restored, 1, 8}, end{a, restoredLater, 2, 0}},
		"a trial restore ran for a while":    {end{b, restored, 1, 0}, end{a, 900, 2, 0}},
		"rolled back":                        {end{a, 900, 1, 0}, end{a + "-2", 800, 2, 0}},
		"restored, and then rolled back":     {end{a, restored + 900, 1, 0}, end{a + "-2", restored + 800, 2, 0}},
		"a copy ran for a while":             {end{a + "-2", restored + 900, 1, 0}, end{a, restored + 800, 2, 0}},
		"replaced by a cluster without data": {end{b, 900, 1, 0}, end{a, 5, 2, 0}},
	} {
		// The order must not change when the wall clock passes the end of the abandoned series.
		for _, year := range []int{2023, 2200} {
			store := newMemory()
			for _, e := range []end{test.abandoned, test.live} {
				file := fmt.Sprintf("%s/base-%016d-%016[2]d-%d1115T%02d0000.000Z-%016x.zst", e.series, e.revision, year, e.hour+e.ahead, 1)
				must(t, store.Put(t.Context(), file, bytes.NewReader([]byte{0})))
				store.stored[file] = time.Date(year, 11, 15, e.hour, 0, 0, 0, time.UTC)
			}
			if got, _, err := archive.Newest(t.Context(), store); got != test.live.series || err != nil {
				t.Errorf("%s, in %d: got %s, %v; want %s", name, year, got, err, test.live.series)
			}
			_, err := archive.Read(t.Context(), store, archive.Until{}, nil)
			if text := fmt.Sprint(err); strings.Index(text, "\n"+test.live.series+"\n") <= strings.Index(text, "\n"+test.abandoned.series+"\n") {
				t.Errorf("%s, in %d: %s is not listed last: %v", name, year, test.live.series, err)
			}
		}
	}
}

// An upload would put the series of a cluster that serves nobody last in the list.
func TestNodesThatServeNoClientsUploadNothing(t *testing.T) {
	for name, oldNodesRun := range map[string]bool{"a restored node stops": true, "replaced nodes return": false} {
		t.Run(name, func(t *testing.T) {
			store := newMemory()
			clustertest.Run(t, options(3, store), func(t *testing.T, c *clustertest.Cluster) {
				recovered, old := c.Node("n1"), c.Nodes()[1:]
				like(t, recovered)
				live := settle(c)
				if !oldNodesRun {
					old[0].Crash()
					old[1].Crash()
				}
				recovered.Recover()
				recovered.Start()
				if !oldNodesRun {
					c.WaitFor("the recovered node to serve", func() bool { return recovered.Increase("post", "likes", 1).OK() })
					live = settle(c)
					old[0].Start()
					old[1].Start()
				}
				time.Sleep(time.Minute) // virtual time
				if got, _, err := archive.Newest(t.Context(), store); got != live || err != nil {
					t.Errorf("the last series is %s, %v; want %s", got, err, live)
				}
				if !oldNodesRun {
					return // the old cluster stays stopped
				}

				recovered.Crash()
				c.WaitFor("the old cluster to serve", func() bool { return old[0].Increase("post", "likes", 1).OK() })
				if series := settle(c); series != old[0].Status().ClusterID {
					t.Errorf("the old cluster continues in series %s", series)
				}
			})
		})
	}
}
