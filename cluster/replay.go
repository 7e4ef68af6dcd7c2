package cluster

import "github.com/hashicorp/go-hclog"

const (
	// replayBytesMin is the log size below which replay time never triggers a snapshot.
	replayBytesMin = 4 << 20
	// replayIdlePart limits the log of an idle cluster to 1/16 of the snapshot's size.
	replayIdlePart = 16
)

// replay decides when the log after the last snapshot is too long. A node applies this part of the
// log again at each start.
type replay struct {
	config *Config
	raft   *raftNode
	logger hclog.Logger
	last   uint64 // size of the log after the snapshot, as of the last check
}

// outgrown returns how many bytes of log to keep if the log is too long, and 0 if it is not. The
// log is too long if it has more bytes than the snapshot. An idle cluster has a lower limit; see
// replayIdlePart.
func (r *replay) outgrown() uint64 {
	bytes := r.raft.machine.BytesAfterSnapshot()
	idle := bytes == r.last
	r.last = bytes
	if bytes < replayBytesMin {
		return 0
	}
	list, err := r.config.Storage.Snapshots.List()
	if err != nil {
		r.logger.Warn("cannot read the size of the last snapshot", "error", err)
		return 0
	}
	size := uint64(replayBytesMin)
	if len(list) > 0 {
		size = max(size, uint64(list[0].Size))
	}
	if bytes < size && !(idle && bytes >= size/replayIdlePart) {
		return 0
	}
	return size
}
