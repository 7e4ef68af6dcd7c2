// Package redisapi serves the commands of Redis that fit counters, over its protocol, RESP. A hash
// is a group, a field of a hash is a counter, and a plain key is a group with the counter "value".
//
// A connection:
//
//	server.go       the listener and its connections
//	connection.go   reads commands and writes replies; ending.go ends a connection
//	protocol.go     the encoding of commands and replies; inline.go has commands on one line
//	pipeline.go     executes the commands of a connection in order, consecutive changes together
//	batch.go        chooses between a plain change and a transaction, and submits either
//	transaction.go  MULTI, EXEC, WATCH and TALLY.ONCE
//	failure.go      errors, in the terms of Redis; unsupported.go counts what Tally lacks
//
// The commands, which command.go lists:
//
//	read.go         those that change nothing
//	change.go       describes those that change keys: increase.go, set.go, expiry.go, keys.go
//	options.go      parses numbers and options
//	eval.go         those about scripts, which internal/script runs
//	scan.go         those about whole databases; glob.go matches their patterns
//	session.go      those about the connection; info.go has those about the node
//	handshake.go    those with which libraries explore a server
//	sentinel.go     those of a Sentinel; sentinelevents.go has its events
//
// On the leader:
//
//	program.go      commands that run as one transaction
//	view.go         the keys as the commands of a program see them
//
// It decides nothing about counters or permissions: package service does. It never repeats a change
// that may have been made.
package redisapi
