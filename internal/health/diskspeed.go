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

// diskSpeed names the nodes whose syncs stall or are slow.
func (j *judge) diskSpeed() {
	var slow, others []string
	for id, report := range j.reports {
		sync := fmt.Sprintf("%.1f ms on %s", 1000*report.SyncSeconds, id)
		switch stall := duration(report.Symptoms.DiskStallSeconds); {
		case stall > 0:
			j.warning(diskStalled, fmt.Sprintf("%s has waited %v for its disk", id, stall.Truncate(time.Second)),
				"check its disk; the node continues when the disk answers, or exits after --storage-timeout")
		case report.Symptoms.SlowSyncs:
			slow = append(slow, sync)
		case report.SyncSeconds > 0:
			others = append(others, sync)
		}
	}
	if len(slow) == 0 {
		return
	}
	text := "slow disk, or too little CPU: syncs take " + strings.Join(slow, " and ")
	if len(others) > 0 {
		text += ", but " + strings.Join(others, " and ")
	}
	j.notice(diskSlow, text, "check whether the disk or the CPU is throttled, or shared with a busy program")
}
