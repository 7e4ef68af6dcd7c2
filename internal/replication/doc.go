// Package replication contains the packages that store Raft's log and carry it between nodes. They
// treat log entries as opaque bytes.
//
// They may import Raft and the subjects overload, system, monitoring and encoding. They must not import
// counter or fsm.
package replication
