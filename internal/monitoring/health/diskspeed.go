package health

import (
	"fmt"
	"strings"
	"time"
)

const (
	diskSlow    = "disk_slow" // it changes no exit code, because the cluster still serves
	diskStalled = "disk_stalled"
)

// stalls names the nodes that wait for their disks.
func (j *judge) stalls() {
	var stalled []string
	working := j.figures.Answering
	for _, m := range j.Cluster.Members {
		stall := duration(j.Reports[m.ID].Symptoms.DiskStallSeconds)
		if stall == 0 {
			continue
		}
		stalled = append(stalled, fmt.Sprintf("%s has waited %v for its disk", m.ID, stall.Truncate(time.Second)))
		if m.Voter {
			working--
		}
	}
	const next = "check the storage; a node continues when its disk answers, or exits after --storage-timeout"
	switch text := strings.Join(stalled, ", and "); {
	case text == "":
	case working < j.figures.quorum():
		j.critical(diskStalled, "writes have stopped: "+text, next)
	default:
		j.warning(diskStalled, text, next)
	}
}

// slowSyncs names the nodes whose syncs are slow.
func (j *judge) slowSyncs() {
	var slow, others []string
	for id, report := range j.reports {
		sync := fmt.Sprintf("%.1f ms on %s", 1000*report.SyncSeconds, id)
		switch {
		case report.Symptoms.DiskStallSeconds > 0:
		case report.Symptoms.RepeatedStalls:
			slow = append(slow, "far longer than usual at times on "+id)
		case report.Symptoms.SlowSyncs:
			slow = append(slow, sync)
		case report.SyncSeconds > 0:
			others = append(others, sync)
		}
	}
	if len(slow) == 0 {
		return
	}
	text := "slow disk, or too little CPU: fsync takes " + strings.Join(slow, " and ")
	if len(others) > 0 {
		text += ", but " + strings.Join(others, " and ")
	}
	j.notice(diskSlow, text, "check whether the disk or the CPU is throttled, or shared with a busy program")
}
