// Package backup contains the packages that write and replay the continuous backup, and store it in a
// directory or a bucket.
//
// They may import counter, fsm, Raft and the subjects replication, system, monitoring and encoding.
package backup
