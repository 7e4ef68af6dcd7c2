//go:build linux

// Package nemesis injects faults into a running cluster, proves that each had an effect, and heals
// it.
//
// A Kind is a kind of fault. Its function chooses the targets, injects the fault, waits for proof,
// and returns; then the fault is healed. Run injects one or two faults at a time, in an order that
// depends only on the seed. It records each in the history of the run. If a fault had no proven
// effect, the run has not tested it, and is not valid.
package nemesis
