package script

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Reply is a reply of Redis: nil, int64, string, []Reply, Status, Failure, Double or Map.
type Reply = any

type (
	// Status is a simple string, such as OK.
	Status string
	// Failure is an error reply. It begins with a word such as ERR.
	Failure string
	// Double is a number with a fraction, as text.
	Double string
	// Map has keys and values alternately.
	Map []Reply
)

func (f Failure) Error() string { return string(f) }

const (
	// valueDepthMax limits the nesting of replies and of JSON. A table can contain itself.
	valueDepthMax = 100
	// failureBytesMax is the length at which the text of a raised error is cut.
	failureBytesMax = 1000
)

// failureOf returns the reply for a value that a script has raised.
func (m *machine) failureOf(v value) Failure {
	text, ok := m.textOf(v)
	if t, isTable := v.(*table); isTable {
		if text, ok = m.textOf(m.get(t, "err")); !ok {
			text = "ERR unknown error"
		}
	} else if text = "ERR " + text; !ok {
		text += m.tostring(v).(string)
	}
	return Failure(fmt.Sprintf("%.*s script: %s", failureBytesMax, text, m.Script.SHA))
}

func (m *machine) openRedis() *table {
	reply := func(convert func(text string) Reply) native {
		return func(m *machine) {
			text, ok := m.arg(1).(string)
			if m.spendText(len(text)); !ok || len(m.args) != 1 {
				m.push(m.valueOf(Failure("ERR wrong number or type of arguments")))
			} else {
				m.push(m.valueOf(convert(text)))
			}
		}
	}
	return m.module("redis", natives{
		"call": func(m *machine) {
			reply := m.command()
			if _, failed := reply.(Failure); failed {
				panic(&raised{m.valueOf(reply)})
			}
			m.push(m.valueOf(reply))
		},
		"pcall":        func(m *machine) { m.push(m.valueOf(m.command())) },
		"status_reply": reply(func(text string) Reply { return Status(text) }),
		"error_reply": reply(func(text string) Reply {
			code, message, ok := strings.Cut(strings.TrimPrefix(cString(text), "-"), " ")
			if !ok {
				code, message = "ERR", code
			}
			return Failure(code + " " + strings.Trim(message, "\r\n"))
		}),
		"sha1hex": func(m *machine) {
			m.require(len(m.args) == 1, 1, "wrong number of arguments")
			text, _ := m.textOf(m.arg(1))
			m.spend(mathSteps+2*len(text)/bytesPerStep, len(text)+objectBytes)
			m.push(SHA(text))
		},
		"setresp": func(m *machine) {
			if m.require(len(m.args) == 1 && m.integer(1)&^1 == 2, 1, "RESP version must be 2 or 3"); m.integer(1) == 3 {
				m.refuse("redis.setresp(3)")
			}
		},
		// Effects are always replicated, and scripts have no log.
		"replicate_commands": func(m *machine) { m.push(true) },
		"set_repl": func(m *machine) {
			flags, _ := m.numberOf(m.arg(1))
			m.require(len(m.args) == 1 && flags > -1 && flags < 4, 1, "invalid replication flags")
		},
		"log": func(m *machine) {
			m.require(len(m.args) > 1 && m.integer(1)&^3 == 0, 1, "a level and a message expected")
		},
	}, map[string]value{
		"LOG_DEBUG": 0.0, "LOG_VERBOSE": 1.0, "LOG_NOTICE": 2.0, "LOG_WARNING": 3.0,
		"REPL_NONE": 0.0, "REPL_AOF": 1.0, "REPL_SLAVE": 2.0, "REPL_REPLICA": 2.0, "REPL_ALL": 3.0,
		"REDIS_VERSION_NUM": float64(0x070000), "REDIS_VERSION": RedisVersion,
	}, "acl_check_cmd breakpoint debug")
}

// RedisVersion is the version that Tally reports. Some libraries parse it to choose their commands.
const RedisVersion = "7.0.0"

// command executes the arguments of the current function.
func (m *machine) command() Reply {
	if len(m.args) == 0 {
		return Failure("ERR Please specify at least one argument for this redis lib call")
	}
	arguments, bytes := make([]string, len(m.args)), 0
	m.spend(len(m.args), len(m.args)*valueBytes)
	for i, v := range m.args {
		switch v := v.(type) {
		case string:
			arguments[i] = v
		case float64:
			m.step(2)
			arguments[i] = formatExactly(v)
		default:
			return Failure("ERR Lua redis lib command arguments must be strings or integers")
		}
		bytes += len(arguments[i])
	}
	m.spend(commandSteps+bytes/bytesPerStep, bytes)
	reply, err := m.Command(arguments)
	if err != nil {
		m.stop(err)
	}
	return reply
}

// formatExactly returns the shortest digits that identify a number, in the notation that Redis chooses.
func formatExactly(n float64) string {
	if n == math.Trunc(n) && math.Abs(n) <= 1<<62 {
		return strconv.FormatInt(int64(n), 10)
	}
	mantissa, power, ok := strings.Cut(formatFloat(n, 'e', -1), "e")
	if !ok {
		return mantissa
	}
	exponent, _ := strconv.Atoi(power)
	_, fraction, _ := strings.Cut(mantissa, ".")
	if zeros := exponent - len(fraction); zeros > -7 && zeros < 8 || zeros < 0 && exponent > -4 && exponent < 4 {
		return strconv.FormatFloat(n, 'f', -1, 64)
	}
	return fmt.Sprintf("%se%+d", mantissa, exponent)
}

// valueOf converts a reply to Lua.
func (m *machine) valueOf(reply Reply) value {
	switch r := reply.(type) {
	case int64:
		return float64(r)
	case string:
		m.spendText(len(r))
		return reply
	case Status:
		return m.tableOf("ok", string(r))
	case Failure:
		return m.tableOf("err", string(r))
	case []Reply:
		m.step(len(r))
		return listOf(m, r, m.valueOf)
	}
	return false
}

// replyOf converts the result of a script.
func (m *machine) replyOf(v value, depth int) Reply {
	m.spend(1, 2*valueBytes)
	switch v := v.(type) {
	case float64:
		return truncate(v)
	case string:
		m.spendText(len(v))
		return v
	case bool:
		if v {
			return int64(1)
		}
	case *table:
		m.checkDepth(depth)
		return m.replyOfTable(v, depth+1)
	}
	return nil
}

func (m *machine) checkDepth(depth int) {
	if depth == valueDepthMax {
		m.stop(LimitError(fmt.Sprintf("a script may convert tables that are nested at most %d deep", valueDepthMax)))
	}
}

func (m *machine) replyOfTable(t *table, depth int) Reply {
	m.step(4)
	if text, ok := m.get(t, "err").(string); ok {
		m.spendText(len(text))
		return Failure(cString(text))
	}
	if text, ok := m.get(t, "ok").(string); ok {
		m.spendText(len(text))
		return Status(cString(text))
	}
	if n, ok := m.get(t, "double").(float64); ok {
		if m.step(mathSteps); n == 0 || math.IsNaN(n) {
			return Double(strings.Replace(formatFloat(n, 'g', -1), "-nan", "nan", 1))
		}
		return Double(formatExactly(n))
	}
	if typeOf(m.get(t, "big_number")) == "string" || typeOf(m.get(t, "verbatim_string")) == "table" || typeOf(m.get(t, "set")) == "table" {
		m.refuse("a reply with big_number, verbatim_string or set")
	}
	if fields, ok := m.get(t, "map").(*table); ok {
		var pairs Map
		for key, v := m.next(fields, nil); key != nil; key, v = m.next(fields, key) {
			pairs = append(pairs, m.replyOf(key, depth), m.replyOf(v, depth))
		}
		return pairs
	}
	var list []Reply
	for v := m.element(t, 1); v != nil; v = m.element(t, len(list)+1) {
		list = append(list, m.replyOf(v, depth))
	}
	return list
}
