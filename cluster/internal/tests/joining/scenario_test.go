// These tests run whole clusters. They cover how nodes bootstrap a cluster, join it and move.
package joining_test

import "tally/internal/testkit/clustertest/scenario"

const (
	group   = scenario.Group
	key     = scenario.Key
	noticed = scenario.Noticed
)

var (
	errNoSpace       = scenario.ErrNoSpace
	hangs            = scenario.Hangs
	increaseUntil    = scenario.IncreaseUntil
	isMember         = scenario.IsMember
	joining          = scenario.Joining
	mustIncrease     = scenario.MustIncrease
	powerOff         = scenario.PowerOff
	skipLibraryRace  = scenario.SkipLibraryRace
	startAll         = scenario.StartAll
	waitReady        = scenario.WaitReady
	waitVoter        = scenario.WaitVoter
	wantReady        = scenario.WantReady
	wantRefusal      = scenario.WantRefusal
	withSnapshotsNow = scenario.WithSnapshotsNow
)
