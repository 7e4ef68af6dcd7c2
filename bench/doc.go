// Command bench measures clusters of Tally, and compares them with etcd and Redis:
//
//	scripts/bench.sh --help
//	scripts/bench.sh peers --work increase-64,read-64 --rounds 5
//	scripts/bench.sh redis --sync-delay 2ms --round-trip 2ms --without boltdb --profile /tmp/profiles
//
// It builds and starts all nodes itself, on loopback addresses, and stops them at the end.
//
// Systems that are compared run at the same time and are measured in turns (A B A B). So other load
// on the machine affects all of them. Only ratios within one run mean anything.
//
// README.md describes the methods of the larger measurements.
//
// Where to look: each measurement has a file with its name. tally.go, etcd.go and redis.go define
// each system's requests, and internal/wire sends them. board.go fills nodes with a leaderboard.
// stream.go reads all subscriptions, which door.go, socket.go and poll.go open.
// Package tally/internal/launch/load generates the load and records latencies, as for "tally bench".
//
// The module bench/clients shares the packages in bench/internal: rig builds and starts systems and
// slows them down, turns compares them, and proc reads what they use. Packages surge, offer and
// driver are the command "surge". The command "room" adds the viewers of crowd.go to them.
//
// A new load is a line in works (peers.go) with its request for each system, or a line in
// redisWorks (redisclients.go) or scriptWorks (scripts.go). It then has all flags of its command.
package main
