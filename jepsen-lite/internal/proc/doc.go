//go:build linux

// Package proc runs a cluster of real processes and injects faults: it ends, pauses and restarts
// processes, cuts and disturbs links, makes disks fail, and changes clocks.
//
// A Machine has an address, a disk and a clock, and exists during the whole run. A node runs on it.
// A node ID is never used twice: after a node was removed from the cluster, the next one on its
// machine has a new ID.
//
// As root, every machine has its own network namespace and an ext4 file system on a loop device.
// The run itself has its own network and mount namespaces. The kernel removes them with the last
// process, so nothing is left behind, however the run ends. Without root, the machines are
// addresses of the loopback interface with plain folders, and Capabilities says which faults are
// impossible.
//
// Package nemesis decides which faults to inject and whether they had an effect.
package proc
