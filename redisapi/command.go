package redisapi

import (
	"strings"

	"tally/counter"
)

// command describes a Redis command. Exactly one of change and run is set.
type command struct {
	name string
	// arguments is the required number of arguments after the command's name. extra means that more
	// are allowed.
	arguments int
	extra     bool
	// anyone means that clients can send the command before AUTH.
	anyone bool
	// change parses a command that modifies counters. Consecutive changes are proposed together.
	change func(arguments []string) (change, error)
	// run executes any other command and appends its reply. Pending changes are flushed first.
	run func(p *pipeline, arguments []string) error
	// inTransaction allows run between MULTI and EXEC.
	inTransaction bool
}

// commands returns all commands, by name.
func commands() map[string]*command {
	list := []command{
		{name: "HINCRBY", arguments: 3, change: hincrby},
		{name: "HSET", arguments: 3, extra: true, change: hset},
		{name: "HDEL", arguments: 2, extra: true, change: hdel},
		{name: "HGET", arguments: 2, run: (*pipeline).hget},
		{name: "HMGET", arguments: 2, extra: true, run: (*pipeline).hmget},
		{name: "HGETALL", arguments: 1, run: (*pipeline).hgetall},
		{name: "HLEN", arguments: 1, run: (*pipeline).hlen},
		{name: "HEXISTS", arguments: 2, run: (*pipeline).hexists},

		{name: "INCR", arguments: 1, change: incr},
		{name: "INCRBY", arguments: 2, change: incrby},
		{name: "DECR", arguments: 1, change: decr},
		{name: "DECRBY", arguments: 2, change: decrby},
		{name: "INCREX", arguments: 1, extra: true, change: increx},
		{name: "SET", arguments: 2, extra: true, change: set},
		{name: "DEL", arguments: 1, extra: true, change: del},
		{name: "EXPIRE", arguments: 2, change: expire},
		{name: "PEXPIRE", arguments: 2, change: pexpire},
		{name: "PERSIST", arguments: 1, change: persist},
		{name: "GET", arguments: 1, run: (*pipeline).get},
		{name: "MGET", arguments: 1, extra: true, run: (*pipeline).mget},
		{name: "EXISTS", arguments: 1, extra: true, run: (*pipeline).exists},
		{name: "TTL", arguments: 1, run: (*pipeline).ttl},
		{name: "PTTL", arguments: 1, run: (*pipeline).pttl},
		{name: "SCAN", arguments: 1, extra: true, run: (*pipeline).scan},

		{name: "MULTI", run: (*pipeline).multi, inTransaction: true},
		{name: "EXEC", run: (*pipeline).exec, inTransaction: true},
		{name: "DISCARD", run: (*pipeline).discard, inTransaction: true},
		{name: "TALLY.ONCE", arguments: 2, extra: true, run: (*pipeline).once, inTransaction: true},

		{name: "AUTH", arguments: 1, extra: true, anyone: true, run: (*pipeline).auth},
		{name: "HELLO", extra: true, anyone: true, run: (*pipeline).hello},
		{name: "QUIT", anyone: true, run: (*pipeline).quit, inTransaction: true},
		{name: "PING", extra: true, run: (*pipeline).ping},
		{name: "CLIENT", arguments: 1, extra: true, run: (*pipeline).client},
		{name: "COMMAND", extra: true, run: (*pipeline).command},
		{name: "INFO", extra: true, run: (*pipeline).info},
		{name: "SELECT", arguments: 1, run: (*pipeline).selectDatabase},
		{name: "READONLY", run: (*pipeline).readOnly},
		{name: "READWRITE", run: (*pipeline).readWrite},
	}
	table := make(map[string]*command, len(list))
	for i := range list {
		table[list[i].name] = &list[i]
	}
	return table
}

// find returns the command named by arguments[0]. It fails if the command is unknown or has the
// wrong number of arguments.
func (s *Server) find(arguments []string) (*command, error) {
	name := strings.ToUpper(arguments[0])
	found := s.commands[name]
	if found == nil {
		return nil, counter.Errorf(counter.InvalidRequest, "unknown command %s; Tally has: %s", quote(arguments[0]), s.commandNames)
	}
	if given := len(arguments) - 1; given < found.arguments || given > found.arguments && !found.extra {
		return nil, counter.Errorf(counter.InvalidRequest, "wrong number of arguments for %s", name)
	}
	return found, nil
}
