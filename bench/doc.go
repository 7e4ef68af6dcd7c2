// Command bench measures clusters of Tally, and compares them with etcd and Redis:
//
//	scripts/bench.sh --help
//	scripts/bench.sh peers --work increase-64,read-64 --rounds 5
//
// It builds and starts all nodes itself, on loopback addresses, and stops them at the end.
//
// Systems that are compared run at the same time and are measured in turns (A B A B). So other load
// on the machine affects all of them. Only ratios within one run mean anything.
//
// Where to look: system.go starts nodes, and tally.go, etcd.go and redis.go define each system's
// command line and requests. connection.go sends requests. compare.go alternates between the
// systems and prints a table. Each measurement has a file with its name. Package internal/load
// generates the load and records latencies, as for "tally bench".
package main
