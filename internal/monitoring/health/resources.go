package health

import (
	"fmt"
	"time"

	"tally/counter"
)

// watchersLate is the code of a notice that changes no exit code: a large room can be late by design.
const watchersLate = "watchers_late"

// The limits of the alerts TallyStateNearlyFull, TallyDiskNearlyFull and TallyOverloaded.
const (
	stateNearlyFull = 0.8 // of --state-bytes-max
	diskReservesMin = 4   // times --disk-reserve-bytes
	overloadRateMax = 1   // refusals per second
)

// stateFullForUsers is the share of --state-bytes-max at which users with a rate limit are refused.
const stateFullForUsers = 0.9

// reports yields the reports in the order of the members.
func (j *judge) reports(yield func(string, counter.NodeReport) bool) {
	for _, m := range j.Cluster.Members {
		if report, ok := j.Reports[m.ID]; ok && !yield(m.ID, report) {
			return
		}
	}
}

// ofLeader returns the leader's report, or an empty one.
func (j *judge) ofLeader() counter.NodeReport {
	if j.Cluster.Leader == nil {
		return counter.NodeReport{}
	}
	return j.Reports[j.Cluster.Leader.ID]
}

// state judges the memory for counters. Only the leader's limit refuses changes, but any voter can
// become the leader.
func (j *judge) state() {
	const next = `"tally usage" shows which prefixes use the memory (add --depth 2 to split them further); delete counters, or raise --state-bytes-max on all nodes`
	leader := j.ofLeader()
	fullest := leader
	for _, report := range j.reports {
		if stateShare(report) > stateShare(fullest) {
			fullest = report
		}
	}
	switch {
	case stateShare(leader) >= 1:
		j.critical("state_full", "the memory for counters is full ("+describeState(leader)+"), so writes that add data are refused", next)
	case stateShare(leader) >= stateFullForUsers:
		j.warning("state_nearly_full", "the memory for counters is nearly full ("+describeState(leader)+"), so users with a rate limit cannot add data; at 100%, services and admins cannot either", next)
	case stateShare(fullest) >= 1:
		j.notice("state_nearly_full", "the memory for counters is full on a follower ("+describeState(fullest)+"), which would refuse new data as the leader", next)
	case stateShare(fullest) > stateNearlyFull:
		j.notice("state_nearly_full", "the memory for counters is nearly full ("+describeState(fullest)+")", next)
	}
}

func stateShare(r counter.NodeReport) float64 {
	if r.StateBytesMax == 0 {
		return 0
	}
	return float64(r.StateBytes) / float64(r.StateBytesMax)
}

func describeState(r counter.NodeReport) string {
	return fmt.Sprintf("%d%% of %.1f MiB", int(100*stateShare(r)), float64(r.StateBytesMax)/(1<<20))
}

func (j *judge) disks() {
	const freeSpace = "free space on the disk, or use a bigger disk; do not delete files in the data directory, except the folder old, if you no longer need the data in it"
	refusal := j.ofLeader().Symptoms.DiskRefusal
	if refusal != "" {
		j.critical("disk_full", "writes are refused: "+refusal, freeSpace)
	}
	for id, report := range j.reports {
		if refusal == "" && report.DiskFreeBytes/diskReservesMin < report.DiskReserveBytes {
			j.notice("disk_nearly_full", id+describeDisk(report), freeSpace)
		}
		switch symptoms := report.Symptoms; {
		case symptoms.Corrupt:
			j.critical("disk_corrupt", id+" has corrupt or missing data that it has not been able to repair, and may fail to restart", "read its log, and make a backup before you restart it")
		case !symptoms.CorruptionTime.IsZero():
			j.notice("disk_repaired", fmt.Sprintf("%s has found corruption at %s, and has repaired it", id, symptoms.CorruptionTime.Format(time.RFC3339)), "check its disk, and replace the disk if this happens again")
		}
	}
}

func describeDisk(r counter.NodeReport) string {
	if r.DiskFreeBytes == 0 { // a disk without free inodes reports no free space
		return " has no disk space or no inodes left"
	}
	return fmt.Sprintf(" has only %d MiB of free disk space; its disk counts as full below %d MiB", r.DiskFreeBytes>>20, r.DiskReserveBytes>>20)
}

// refusesForLag reports whether a node refuses requests because its reads wait for the log.
func refusesForLag(s counter.Symptoms) bool {
	return s.OverloadRate > overloadRateMax && s.Lagging && !s.MemoryFull
}

// load judges the harm that load does. Load itself is no problem.
func (j *judge) load() {
	keyAge := 0.0
	for id, report := range j.reports {
		if rate := report.Symptoms.OverloadRate; rate > overloadRateMax && !refusesForLag(report.Symptoms) {
			cause, next := "is overloaded", `"tally top --callers" shows the busiest callers; slow them down, or add CPUs`
			if report.Symptoms.MemoryFull {
				cause, next = "has no memory for more connections", "raise its memory limit and restart it, or add nodes"
			}
			j.warning("overloaded", fmt.Sprintf("%s %s, and refuses %.0f requests per second", id, cause, rate), next)
		}
		if report.Symptoms.WatchersSkipped {
			j.notice("watchers_skipped", id+" cannot send every change to its watchers, so end users receive only the current values (reset events)",
				"add nodes, or display values with live queries instead of watches (in the Tencent Cloud Chat adapter, set conflate: true)")
		}
		if report.Symptoms.WatchersLate {
			j.notice(watchersLate, id+" delivers updates to live queries or watches several seconds late",
				"add nodes or CPUs; replace watches of busy groups with live queries, and use fewer personal (per-user) parts in live queries")
		}
		keyAge = max(keyAge, report.Symptoms.KeyAgeSeconds)
	}
	if keyAge > 0 {
		j.warning("keys_forgotten", fmt.Sprintf("the results of writes are forgotten after %.0f s, and many idempotency keys are not UUIDv7s; new keys of that kind may soon be refused, and below cluster level 9 their late retries are applied twice", keyAge),
			`make clients send UUIDv7 keys, or use deduplication (once); "tally top --callers" shows the busiest callers`)
	}
}

func (j *judge) archive() {
	a := j.Cluster.Archive
	if a == nil {
		return
	}
	const checkStore = "check the archive's bucket or directory, its access keys, and that all nodes run with --backup-to"
	// Only a leader uploads.
	if j.Cluster.Leader != nil && a.LagSeconds > j.limits.ArchiveLagSeconds(a) {
		j.warning("archive_behind", fmt.Sprintf("continuous backup is behind: the archive lacks the writes of the last %v", time.Duration(a.LagSeconds)*time.Second), checkStore)
	}
	if a.Error != "" {
		j.warning("archive_failing", "continuous backup is failing: "+a.Error, checkStore)
	}
	if a.MaintenanceError != "" {
		j.warning("archive_maintenance", "the maintenance of continuous backup is failing: "+a.MaintenanceError, "allow the bucket's access keys to list, read and delete objects; a retention lock must not be longer than --backup-keep")
	}
	if a.Loss != "" {
		j.warning("archive_loss", fmt.Sprintf("continuous backup found data missing from the archive at %s: %s", a.LossTime.Format(time.RFC3339), a.Loss), `"tally backup --check" lists what can be restored; look for a lifecycle rule, a failing disk or a copy of the cluster`)
	}
}

// ArchiveLagSeconds returns the lag above which an archive is behind.
func (l Limits) ArchiveLagSeconds(a *counter.Archive) float64 {
	return a.IntervalSeconds + l.ArchiveOverdue.Seconds()
}
