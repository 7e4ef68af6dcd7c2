// These tests run whole clusters. They cover snapshots, and disks that are full, slow or corrupt.
package disks_test

import "tally/internal/testkit/clustertest/scenario"

const (
	group   = scenario.Group
	key     = scenario.Key
	noticed = scenario.Noticed
)

var (
	errNoSpace       = scenario.ErrNoSpace
	increaseUntil    = scenario.IncreaseUntil
	joining          = scenario.Joining
	mustIncrease     = scenario.MustIncrease
	waitSnapshot     = scenario.WaitSnapshot
	wantCount        = scenario.WantCount
	wantReady        = scenario.WantReady
	withSmallLog     = scenario.WithSmallLog
	withSnapshotsNow = scenario.WithSnapshotsNow
)
