package redisapi

import (
	"fmt"
	"slices"
	"strings"

	"tally/counter"
)

// command describes a Redis command. Its functions get the arguments after its name, with the IDs
// of groups in place of keys.
type command struct {
	name string
	// arguments is the required number of arguments after the command's name. extra means that more
	// are allowed.
	arguments int
	extra     bool
	keys      keyPositions
	// wholeDatabase marks the commands that read or delete keys without naming them.
	wholeDatabase bool
	// anyone means that clients can send the command before AUTH.
	anyone bool

	// read appends the reply of a command that changes nothing, given the groups of its keys.
	read func(v *view, arguments []string, found []counter.Reading) error
	// fields, unless it is nil, returns the only counters that read needs.
	fields func(arguments []string) []string
	// shapeOnly means that read uses no values.
	shapeOnly bool

	// A command that changes keys has a change, which parse completes with the operations.
	parse  parser
	change change
	// decide executes a command whose operations depend on what it reads. It runs on the leader.
	decide func(v *view, arguments []string) error
	// scripting marks the commands about scripts. Scripts cannot call them.
	scripting bool

	// run executes any other command and appends its reply. Pending changes are flushed first.
	run func(p *pipeline, arguments []string) error
	// inTransaction allows run between MULTI and EXEC.
	inTransaction bool
}

// keyPositions says which arguments of a command are keys. Up to twoKeys, it is their number.
type keyPositions uint8

const (
	noKeys keyPositions = iota
	firstKey
	twoKeys
	allKeys
	keysAndValues
)

// commands returns all commands, by name.
func commands() map[string]*command {
	increase, decrease, increaseFloat := step(counter.Increase, parseInt), step(counter.Decrease, parseInt), step(counter.Increase, parseWhole)
	counted, deleted := change{plain: exactly, reply: replyValue}, change{plain: exactly, reply: replyDeleted}
	list := []command{
		{name: "GET", arguments: 1, keys: firstKey, read: get, fields: plainField},
		{name: "MGET", arguments: 1, extra: true, keys: allKeys, read: mget, fields: plainField},
		{name: "STRLEN", arguments: 1, keys: firstKey, read: strlen, fields: plainField},
		{name: "INCR", arguments: 1, keys: firstKey, parse: increase, change: counted},
		{name: "INCRBY", arguments: 2, keys: firstKey, parse: increase, change: counted},
		{name: "INCRBYFLOAT", arguments: 2, keys: firstKey, parse: increaseFloat, change: change{plain: exactly, reply: replyFloat}},
		{name: "DECR", arguments: 1, keys: firstKey, parse: decrease, change: counted},
		{name: "DECRBY", arguments: 2, keys: firstKey, parse: decrease, change: counted},
		{name: "INCREX", arguments: 1, extra: true, keys: firstKey, parse: increx, change: change{plain: roughly, when: staysInBounds, expected: counter.OutOfBounds}},
		{name: "SET", arguments: 2, extra: true, keys: firstKey, parse: set, change: change{plain: exactly, expected: counter.RevisionMismatch, reply: replyDone}},
		{name: "SETEX", arguments: 3, keys: firstKey, parse: setex("EX"), change: change{reply: replyDone}},
		{name: "PSETEX", arguments: 3, keys: firstKey, parse: setex("PX"), change: change{reply: replyDone}},
		{name: "SETNX", arguments: 2, keys: firstKey, parse: mset, change: change{when: isMissing, reply: replyOne, unmet: replyZero}},
		{name: "MSET", arguments: 2, extra: true, keys: keysAndValues, parse: mset, change: change{reply: replyDone}},
		{name: "MSETNX", arguments: 2, extra: true, keys: keysAndValues, parse: mset, change: change{when: isMissing, reply: replyOne, unmet: replyZero}},
		{name: "GETSET", arguments: 2, keys: firstKey, parse: mset, change: change{read: getPlain}},
		{name: "GETDEL", arguments: 1, keys: firstKey, parse: del, change: change{read: getPlain}},
		{name: "GETEX", arguments: 1, extra: true, keys: firstKey, parse: getex, change: change{read: getPlain}},

		{name: "HGET", arguments: 2, keys: firstKey, read: get, fields: namedFields},
		{name: "HMGET", arguments: 2, extra: true, keys: firstKey, read: hmget, fields: namedFields},
		{name: "HSTRLEN", arguments: 2, keys: firstKey, read: strlen, fields: namedFields},
		{name: "HEXISTS", arguments: 2, keys: firstKey, read: hexists, fields: namedFields, shapeOnly: true},
		{name: "HGETALL", arguments: 1, keys: firstKey, read: allFields(true, true)},
		{name: "HKEYS", arguments: 1, keys: firstKey, read: allFields(true, false), shapeOnly: true},
		{name: "HVALS", arguments: 1, keys: firstKey, read: allFields(false, true)},
		{name: "HLEN", arguments: 1, keys: firstKey, read: hlen, shapeOnly: true},
		{name: "HSCAN", arguments: 2, extra: true, keys: firstKey, read: hscan},
		{name: "HRANDFIELD", arguments: 1, extra: true, keys: firstKey, read: hrandfield},
		{name: "HINCRBY", arguments: 3, keys: firstKey, parse: increase, change: counted},
		{name: "HINCRBYFLOAT", arguments: 3, keys: firstKey, parse: increaseFloat, change: change{plain: exactly, reply: replyFloat}},
		{name: "HSET", arguments: 3, extra: true, keys: firstKey, parse: hset, change: change{plain: exactly, reply: replyCreated}},
		{name: "HMSET", arguments: 3, extra: true, keys: firstKey, parse: hset, change: change{plain: exactly, reply: replyDone}},
		{name: "HSETNX", arguments: 3, keys: firstKey, parse: hset, change: change{when: lacksField, reply: replyOne, unmet: replyZero}},
		{name: "HDEL", arguments: 2, extra: true, keys: firstKey, parse: hdel, change: deleted},
		{name: "HGETDEL", arguments: 4, extra: true, keys: firstKey, parse: hgetdel, change: change{read: takenFields}},

		{name: "EXISTS", arguments: 1, extra: true, keys: allKeys, read: exists, shapeOnly: true},
		{name: "TOUCH", arguments: 1, extra: true, keys: allKeys, read: exists, shapeOnly: true},
		{name: "TYPE", arguments: 1, keys: firstKey, read: keyType, shapeOnly: true},
		{name: "DEL", arguments: 1, extra: true, keys: allKeys, parse: del, change: deleted},
		{name: "UNLINK", arguments: 1, extra: true, keys: allKeys, parse: del, change: deleted},
		{name: "RENAME", arguments: 2, keys: allKeys, decide: (*view).rename},
		{name: "RENAMENX", arguments: 2, keys: allKeys, decide: (*view).renamenx},
		{name: "COPY", arguments: 2, extra: true, keys: twoKeys, decide: (*view).copy},
		{name: "MOVE", arguments: 2, keys: firstKey, decide: (*view).move},
		{name: "EXPIRE", arguments: 2, extra: true, keys: firstKey, parse: expire("EX"), change: change{plain: exactly}},
		{name: "PEXPIRE", arguments: 2, extra: true, keys: firstKey, parse: expire("PX"), change: change{plain: exactly}},
		{name: "EXPIREAT", arguments: 2, extra: true, keys: firstKey, parse: expire("EXAT")},
		{name: "PEXPIREAT", arguments: 2, extra: true, keys: firstKey, parse: expire("PXAT")},
		{name: "PERSIST", arguments: 1, keys: firstKey, parse: persist, change: change{plain: roughly}},
		{name: "TTL", arguments: 1, keys: firstKey, read: timeToLive("EX"), shapeOnly: true},
		{name: "PTTL", arguments: 1, keys: firstKey, read: timeToLive("PX"), shapeOnly: true},
		{name: "EXPIRETIME", arguments: 1, keys: firstKey, read: timeToLive("EXAT"), shapeOnly: true},
		{name: "PEXPIRETIME", arguments: 1, keys: firstKey, read: timeToLive("PXAT"), shapeOnly: true},
		{name: "SCAN", arguments: 1, extra: true, wholeDatabase: true, run: (*pipeline).scan},
		{name: "KEYS", arguments: 1, wholeDatabase: true, run: (*pipeline).listKeys},
		{name: "DBSIZE", wholeDatabase: true, run: (*pipeline).dbsize},
		{name: "RANDOMKEY", wholeDatabase: true, run: (*pipeline).randomKey},
		{name: "FLUSHDB", extra: true, wholeDatabase: true, run: flush(false)},
		{name: "FLUSHALL", extra: true, wholeDatabase: true, run: flush(true)},

		{name: "MULTI", run: (*pipeline).multi, inTransaction: true},
		{name: "EXEC", run: (*pipeline).exec, inTransaction: true},
		{name: "DISCARD", run: (*pipeline).discard, inTransaction: true},
		{name: "WATCH", arguments: 1, extra: true, keys: allKeys, run: (*pipeline).watch},
		{name: "UNWATCH", run: (*pipeline).unwatch, read: replyOK},
		{name: "TALLY.ONCE", arguments: 2, extra: true, run: (*pipeline).once, inTransaction: true},

		{name: "EVAL", arguments: 2, extra: true, scripting: true, decide: eval(false, false)},
		{name: "EVAL_RO", arguments: 2, extra: true, scripting: true, decide: eval(false, true)},
		{name: "EVALSHA", arguments: 2, extra: true, scripting: true, decide: eval(true, false)},
		{name: "EVALSHA_RO", arguments: 2, extra: true, scripting: true, decide: eval(true, true)},
		{name: "SCRIPT", arguments: 1, extra: true, scripting: true, decide: (*view).script},

		{name: "AUTH", arguments: 1, extra: true, anyone: true, run: (*pipeline).auth},
		{name: "HELLO", extra: true, anyone: true, run: (*pipeline).hello},
		{name: "QUIT", anyone: true, run: (*pipeline).quit, inTransaction: true},
		{name: "PING", extra: true, read: ping},
		{name: "ECHO", arguments: 1, read: ping},
		{name: "TIME", read: clusterTime},
		{name: "CLIENT", arguments: 1, extra: true, run: (*pipeline).client},
		{name: "COMMAND", extra: true, run: (*pipeline).command},
		{name: "CLUSTER", arguments: 1, extra: true, run: (*pipeline).cluster},
		{name: "MODULE", arguments: 1, extra: true, run: (*pipeline).module},
		{name: "CONFIG", arguments: 1, extra: true, run: (*pipeline).config},
		{name: "INFO", extra: true, run: (*pipeline).info},
		{name: "SELECT", arguments: 1, run: (*pipeline).selectDatabase},
		{name: "READONLY", run: readStale(true)},
		{name: "READWRITE", run: readStale(false)},

		{name: "SENTINEL", arguments: 1, extra: true, run: (*pipeline).sentinel},
		{name: "ROLE", run: (*pipeline).role},
		{name: "SUBSCRIBE", arguments: 1, extra: true, run: subscribe("subscribe")},
		{name: "PSUBSCRIBE", arguments: 1, extra: true, run: subscribe("psubscribe")},
		{name: "UNSUBSCRIBE", extra: true, run: unsubscribe("unsubscribe")},
		{name: "PUNSUBSCRIBE", extra: true, run: unsubscribe("punsubscribe")},
	}
	table := make(map[string]*command, len(list))
	for i := range list {
		table[list[i].name] = &list[i]
	}
	return table
}

// find returns the command named by words[0]. It fails if the command is unknown or has the wrong
// number of arguments.
func (e *Engine) find(words []string) (*command, error) {
	found := e.commands[strings.ToUpper(words[0])]
	if found == nil {
		return nil, &replyError{"ERR", "command", "unknown command " + quote(words[0]) + "; Tally counts integers, and has no lists, sets, streams, or publish and subscribe; it has: " + e.commandNames}
	}
	if given := len(words) - 1; given < found.arguments || given > found.arguments && !found.extra || found.keys == keysAndValues && given%2 != 0 {
		return nil, errArguments(found.name)
	}
	return found, nil
}

func errArguments(name string) error {
	return fmt.Errorf("wrong number of arguments for '%s' command", strings.ToLower(name))
}

// keyCount returns how many arguments are keys, and the distance between them.
func (c *command) keyCount(arguments []string) (count, step int) {
	switch c.keys {
	case allKeys:
		return len(arguments), 1
	case keysAndValues:
		return len(arguments) / 2, 2
	}
	return int(c.keys), 1
}

// withGroups returns the arguments with the IDs of groups in place of keys. It copies them if
// necessary.
func (c *command) withGroups(database int, arguments []string) ([]string, error) {
	count, step := c.keyCount(arguments)
	for i, copied := 0, false; i < count*step; i += step {
		if len(arguments[i]) > counter.RedisKeyBytesMax {
			return nil, &replyError{"ERR", "key", fmt.Sprintf("the key has %d bytes; at most %d are allowed", len(arguments[i]), counter.RedisKeyBytesMax)}
		}
		if group := counter.GroupOfKey(database, arguments[i]); group != arguments[i] {
			if !copied {
				arguments, copied = slices.Clone(arguments), true
			}
			arguments[i] = group
		}
	}
	return arguments, nil
}
