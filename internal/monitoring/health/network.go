package health

import (
	"fmt"
	"time"

	"tally/counter"
)

const (
	repeatedElections = "repeated_elections"
	timeoutsTooShort  = "timeouts_too_short"
)

// usualStepDownsMax is the most lost leaderships without a notice. One partition can cause two.
const usualStepDownsMax = 2

const (
	// The default timeouts of server.Config hold up to a round trip of nearRoundTripMax.
	defaultHeartbeat = 350 * time.Millisecond
	defaultLease     = 300 * time.Millisecond
	nearRoundTripMax = 100 * time.Millisecond
	// Beyond that, the heartbeat timeout needs farRoundTrips.
	farRoundTrips = 10
	// The lease always needs leaseRoundTrips, as the default has at nearRoundTripMax.
	leaseRoundTrips = 3
	// roundTripSlack allows for jitter, and for a status request taking longer than a ping.
	roundTripSlack = 1.1
)

// network judges whether the timeouts fit the links between the voters.
func (j *judge) network() {
	var farthest, heartbeat time.Duration
	stepDowns, hasty := 0, ""
	for id, report := range j.reports {
		stepDowns += report.Symptoms.StepDowns
		farthest = max(farthest, duration(report.VoterRoundTripSeconds))
		heartbeat = max(heartbeat, duration(report.HeartbeatTimeoutSeconds))
		if hasty == "" && !timeoutsFit(report) {
			hasty = id
		}
	}
	// Without a better reason, the advice is to allow for stalls that are twice as long.
	next := "check the network, the disks and the CPUs for stalls; if they remain, " + setTimeouts(2*heartbeat)
	if hasty != "" {
		next = setTimeouts(max(heartbeat, advisedHeartbeat(farthest)))
		const format = "the election timeouts of %s are too short for the round-trip time of %v between voters"
		j.notice(timeoutsTooShort, fmt.Sprintf(format, hasty, farthest.Round(time.Millisecond)), next)
	}
	if stepDowns > usualStepDownsMax {
		const format = "%d elections in 30 minutes began although the leader was running"
		j.notice(repeatedElections, fmt.Sprintf(format, stepDowns), next)
	}
}

// timeoutsFit leaves out the election timeout, which is never shorter than the heartbeat timeout.
func timeoutsFit(report counter.NodeReport) bool {
	roundTrip := duration(report.VoterRoundTripSeconds / roundTripSlack)
	if duration(report.LeaderLeaseTimeoutSeconds) < leaseRoundTrips*roundTrip {
		return false
	}
	return roundTrip <= nearRoundTripMax || duration(report.HeartbeatTimeoutSeconds) >= farRoundTrips*roundTrip
}

func advisedHeartbeat(roundTrip time.Duration) time.Duration {
	if roundTrip <= nearRoundTripMax {
		return defaultHeartbeat
	}
	return (farRoundTrips * roundTrip).Round(100 * time.Millisecond)
}

// setTimeouts returns the step that sets a heartbeat timeout, and the others in their default proportions.
func setTimeouts(heartbeat time.Duration) string {
	lease := duration(heartbeat.Seconds() * defaultLease.Seconds() / defaultHeartbeat.Seconds())
	const format = "restart each node with --heartbeat-timeout %v --election-timeout %[1]v --leader-lease-timeout %v"
	return fmt.Sprintf(format, heartbeat, lease.Round(10*time.Millisecond))
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Microsecond)
}
