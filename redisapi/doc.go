// Package redisapi serves the commands of Redis that fit counters, over its protocol, RESP. A hash
// is a group, a field of a hash is a counter, and a plain key is a group with the counter "value".
//
//	command.go      the table of all commands
//	change.go       the commands that change counters, as operations of package counter
//	read.go         the commands that read counters
//	session.go      the commands about the connection: AUTH, HELLO, CLIENT, ...
//	transaction.go  MULTI, EXEC, DISCARD, and TALLY.ONCE
//	scan.go         SCAN
//	pipeline.go     executes the commands of a connection in order, consecutive changes together
//	connection.go   reads commands and writes replies
//	protocol.go     the encoding of commands and replies
//	server.go       the listener and its connections
//
// It decides nothing about counters or permissions: package service does. It never repeats a change
// that may have been made.
package redisapi
