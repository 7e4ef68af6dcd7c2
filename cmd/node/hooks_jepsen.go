//go:build jepsen

package main

import (
	"os"
	"strings"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/jepsen-lite/journal"
	"tally/server"
)

// configure makes the node record what it applies, gives it a wrong clock, and delays watches.
// The test harness asks for this with environment variables, because the product
// must not have such settings:
//
//	JEPSEN_JOURNAL  the file to append to, on a disk without injected faults
//	JEPSEN_CLOCK    a file with the error of the wall clock in milliseconds
//	JEPSEN_STALL    a file; while it exists, the group watches of users get no turn
func configure(config *server.Config, environ []string) error {
	for _, variable := range environ {
		name, path, _ := strings.Cut(variable, "=")
		switch name {
		case "JEPSEN_JOURNAL":
			j, err := journal.Open(path, os.Getpid())
			if err != nil {
				return err
			}
			config.Observe = func(m *fsm.Machine) raft.FSM { return j.Observe(m) }
		case "JEPSEN_CLOCK":
			config.Clock = journal.SkewedClock(path)
		case "JEPSEN_STALL":
			config.Between.AudienceShare = stalledShare(path)
		}
	}
	return nil
}
