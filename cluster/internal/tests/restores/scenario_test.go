// These tests run whole clusters. They cover restores and recoveries, and what old nodes do afterwards.
package restores_test

import "tally/internal/testkit/clustertest/scenario"

const (
	group   = scenario.Group
	key     = scenario.Key
	noticed = scenario.Noticed
)

var (
	increaseUntil    = scenario.IncreaseUntil
	isMember         = scenario.IsMember
	joinThrough      = scenario.JoinThrough
	mustIncrease     = scenario.MustIncrease
	waitReady        = scenario.WaitReady
	waitVoter        = scenario.WaitVoter
	wantRefusal      = scenario.WantRefusal
	withSnapshotsNow = scenario.WithSnapshotsNow
)
