// Package sim tests clusters like jepsen-lite, but in one process and in virtual time. An hour of
// real time simulates many hours.
//
// Nodes and HTTP clients are real. Network and disks are in memory (package clustertest), and
// clocks can be wrong. Workloads, history and checkers are those of jepsen-lite.
//
// A run:
//
//	run.go         one run from its start to the checks
//	plan.go        the cluster and the workloads of a seed
//	distance.go    the seeds whose nodes are far apart
//	throttle.go    the seeds whose disks stay slow
//	world.go       the cluster of a run, with its clocks, clients and journals
//	membership.go  the members that the cluster should have, and whether it has them
//	recovery.go    whether the cluster has recovered from a fault
//	report.go      the results of one run, and of all
//
// Faults:
//
//	nemesis.go     chooses the faults and makes them, one or two at a time
//	fault.go       one fault, with its targets and the proof of its effect
//	kind.go        what is known about each kind of fault
//	processes.go, disks.go, damage.go, network.go, clocks.go, members.go, operators.go
//	late.go        messages that arrive after their sender has given up
//	deposed.go     a leader that learns late of its successor
//	baddisks.go    disks that are slow or stall, on one node or on all
//	liveness.go    faults of a minority that last until the majority serves
//
// In half of the seeds, every other fault is a change of the members by an operator. It need not
// succeed. Afterwards, the cluster must have a membership that is consistent with its replies.
//
// A seed decides the faults, their targets and duration, and the requests. It does not decide which
// goroutine runs first, so a repeated run has the same faults, but not the same steps. A test
// repeats seeds that have found bugs, because such seeds are the most likely to catch a regression.
//
// These things are not simulated:
//
//   - processes that pause (SIGSTOP) while their connections stay open
//   - lost or reordered packets; each connection delivers its bytes in order, with its own delay
//   - the formats on a real disk
//   - threads that run at the same time: there is one processor
package sim
