//go:build linux

// Package shipped plays applications that use what Tally ships: the Go client and the JavaScript
// client, directly and through nginx and HAProxy with the settings in deploy/.
//
// Each client has several tasks. They change and read counters, watch, hold live queries, and consume
// changes. The history gets what the clients report, and checker.CheckShipped judges it.
//
// Two kinds of counters make this possible without the log. Each change has a counter of its own,
// whose final value says how often it has counted. The run itself raises the counter
// history.BeatKey to the current time, so a client's value says how current it is.
package shipped
