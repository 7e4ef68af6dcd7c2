package cluster_test

import "tally/internal/testkit/clustertest/scenario"

const (
	group   = scenario.Group
	key     = scenario.Key
	noticed = scenario.Noticed
)

var (
	errNoSpace       = scenario.ErrNoSpace
	hangs            = scenario.Hangs
	isMember         = scenario.IsMember
	joinThrough      = scenario.JoinThrough
	joining          = scenario.Joining
	mustIncrease     = scenario.MustIncrease
	powerOff         = scenario.PowerOff
	skipLibraryRace  = scenario.SkipLibraryRace
	startAll         = scenario.StartAll
	waitReady        = scenario.WaitReady
	waitSnapshot     = scenario.WaitSnapshot
	waitVoter        = scenario.WaitVoter
	wantCount        = scenario.WantCount
	wantReady        = scenario.WantReady
	wantRefusal      = scenario.WantRefusal
	withSmallLog     = scenario.WithSmallLog
	withSnapshotsNow = scenario.WithSnapshotsNow
)
