// These tests run whole clusters. They cover what a recovery reads from a survivor, and the moments that the
// scenarios in cluster/internal/lifecycle/testdata cannot choose.
package restores_test

import "tally/internal/testkit/clustertest/scenario"

const (
	group = scenario.Group
	key   = scenario.Key
)

var (
	increaseUntil    = scenario.IncreaseUntil
	joinThrough      = scenario.JoinThrough
	mustIncrease     = scenario.MustIncrease
	waitReady        = scenario.WaitReady
	waitVoter        = scenario.WaitVoter
	withSnapshotsNow = scenario.WithSnapshotsNow
)
