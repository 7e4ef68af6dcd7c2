//go:build linux

package nemesis

import (
	"errors"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

// uploadTime is the time that one upload to a healthy bucket may take.
const uploadTime = 1500 * time.Millisecond

func archiveKinds() []Kind {
	return append(archiveDamageKinds(), Kind{
		Name: history.RestoreArchive, Does: "all nodes are lost under load, and the archive becomes a new cluster",
		Affects: Processes | Network | Clocks | Members | Leader | Load, Mode: WithOperator, Archive: true, Inject: restoreArchive,
	})
}

// restoreArchive kills all nodes one interval and one upload after the fault has begun. The checkers
// allow no loss of anything that a client saw before that beginning.
func restoreArchive(i *Injection) error {
	archive, machines := i.Cluster.Archive(), i.Some(len(i.Cluster.Machines()))
	archive.Spare(true)
	i.Heal(func() error { archive.Spare(false); return nil })
	before, err := awaitArchive(i)
	if err != nil {
		return err
	}
	if err := i.Hold(); err != nil { // so that the fault begins at any time between two uploads
		return err
	}
	i.Begin(machines, "lost for good")
	if err := i.Sleep(proc.ArchiveInterval + uploadTime); err != nil {
		return err
	}
	if leader, found := i.Cluster.FindLeader(i.Context); !found || leader != before.leader {
		// The machine is so busy that the leader has changed, and the promise is for one leader.
		if before, err = awaitArchive(i); err != nil {
			return err
		}
	}
	if err := killAll(i, machines); err != nil {
		return err
	}
	backup, err := archive.Backup(i.Context, before.series)
	if err == nil {
		err = beginCluster(i, machines[0], "restore", backup)
	}
	return i.brokenPromise(err)
}

// archiver is a leader, and the series that it writes.
type archiver struct {
	leader   proc.Leader
	series   string
	revision uint64 // which its status says can be restored
}

// awaitArchive waits until the archive has what the leader had applied at the call.
func awaitArchive(i *Injection) (a archiver, err error) {
	var applied uint64
	err = i.Await("an archive that has caught up", func() (bool, error) {
		leader, found := i.Cluster.FindLeader(i.Context)
		if !found {
			return false, errors.New("there is no leader")
		}
		view, err := leader.Machine.View(i.Context)
		if err != nil || view.Archive == nil {
			return false, err
		}
		if self, _ := member(view, view.Node); leader != a.leader {
			applied = self.AppliedIndex
		}
		a = archiver{leader: leader, series: view.Archive.Series, revision: view.Archive.Revision}
		return view.Archive.Revision >= applied, nil
	})
	return a, err
}
