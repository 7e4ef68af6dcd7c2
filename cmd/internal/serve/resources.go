package serve

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/hashicorp/go-hclog"

	"tally/cmd/internal/process"
	"tally/fsm"
	"tally/server"
)

// baseBytes is what a node needs besides twice its state.
const baseBytes = 64 << 20

// With roomyMemoryBytes, the default of --proposals-max is roomyProposalsMax. A bulk job on five nodes
// then leaves room for other callers.
const (
	roomyMemoryBytes  = 1 << 30
	roomyProposalsMax = 65536
)

// fitIntoLimits adapts Go's runtime to the limits of the process's cgroups, except for what the
// environment sets. It also sets the CPUs and the memory limits of config.
func (s *settings) fitIntoLimits(config *server.Config, logger hclog.Logger) {
	limits, err := process.ReadLimits()
	if err != nil {
		logger.Warn("cannot read the memory limit; if the node's container or systemd unit has one, set --memory-bytes-max to that limit", "error", err)
	}
	limits.MemoryBytes = cmp.Or(s.Node.MemoryBytesMax, limits.MemoryBytes)
	config.CPUs = cpus(runtime.NumCPU(), runtime.GOMAXPROCS(0), limits.Processors)
	// Setting GOMAXPROCS stops the runtime from following changes of the limit, so do it only if needed.
	if want := processors(runtime.GOMAXPROCS(0), limits.Processors); want != runtime.GOMAXPROCS(0) && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(want)
	}
	if limits.MemoryBytes > 0 && os.Getenv("GOMEMLIMIT") == "" {
		// The rest is for the program's code and the kernel's buffers.
		debug.SetMemoryLimit(int64(limits.MemoryBytes / 10 * 9))
	}
	config.MemoryBytesMax = limits.MemoryBytes
	config.StateBytesMax = s.stateBytesMax(limits.MemoryBytes, logger)
	config.ProposalsMax = s.proposalsMax(limits.MemoryBytes)
}

// proposalsMax returns the value for --proposals-max under a memory limit, or 0 for none.
func (s *settings) proposalsMax(memoryBytes uint64) int {
	isTight := memoryBytes > 0 && memoryBytes < roomyMemoryBytes
	if s.given["proposals-max"] || isTight {
		return s.Node.ProposalsMax
	}
	return roomyProposalsMax
}

// cpus returns how many CPUs the node can use, given those of the machine, GOMAXPROCS, and the limit of
// the cgroup, or 0 for none.
func cpus(machine, procs, limit int) int { return min(machine, procs, cmp.Or(limit, machine)) }

// processors returns GOMAXPROCS, given its default and the limit of the cgroup, or 0 for none.
//
// It adds two Ps on machines with few CPUs, for the log and a snapshot. A goroutine blocked in fsync
// keeps its P until the runtime retakes it, which delays commits. Too many Ps also delay commits,
// because the garbage collector runs on every idle one. More Ps than the limit use up the quota
// early, and the kernel then pauses the whole node. Like the runtime, it never returns less than 2.
func processors(usual, limit int) int {
	want := max(usual, min(8, usual+2))
	if limit > 0 {
		return min(want, max(2, limit))
	}
	return want
}

// stateBytesMax returns the value for --state-bytes-max under a memory limit, or 0 for none. The
// default leaves room for two states, because a node that receives a snapshot still has its own.
// It also leaves room for a full idempotency table, but gives that at most half of the memory.
func (s *settings) stateBytesMax(memoryBytes uint64, logger hclog.Logger) uint64 {
	const leastBytes = 4 << 20 // 0 would mean no limit
	bytes := s.Node.StateBytesMax
	if memoryBytes == 0 {
		return bytes
	}
	spare := memoryBytes - min(memoryBytes, baseBytes)
	beside := spare - min(spare, fsm.IdempotencyMemoryBytes)
	fitting := max(beside/4, spare/8, leastBytes)
	if !s.given["state-bytes-max"] {
		bytes = min(bytes, fitting)
		logger.Info("found a memory limit, and chose --state-bytes-max to fit it", "limit_bytes", memoryBytes, "state_bytes_max", bytes)
	} else if bytes == 0 || bytes > max(beside/2, fitting) {
		logger.Warn("the node may run out of memory before it reaches --state-bytes-max; lower that flag or raise the memory limit, and restart the node",
			"limit_bytes", memoryBytes, "state_bytes_max", bytes, "recommended", fitting)
	}
	if beside < 2*fitting {
		logger.Warn("the node may run out of memory if clients fill the idempotency table; raise the memory limit to 512 MiB, and restart the node", "limit_bytes", memoryBytes)
	}
	return bytes
}
