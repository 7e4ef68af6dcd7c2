package redisapi

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"tally/internal/redisapi/internal/script"
)

var errNoScript = errors.New("No matching script. Please use EVAL.")

// paramSHA marks the *counter.Error that errNoScript becomes on its way between nodes.
const paramSHA = "sha1"

// prepareScript is the part of a command about scripts that the receiving node does. It returns the
// words for the leader.
//
// Each node remembers the scripts that it has seen, and sends the source in place of the SHA. So a
// client's scripts outlast a change of the leader, as they outlast anything but its connection in
// Redis.
func (p *pipeline) prepareScript(c *command, words []string) (_ []string, err error) {
	if err := p.server.service.CheckScript(&p.caller); err != nil {
		return nil, err
	}
	scripts := &p.server.engine.scripts
	switch c.name {
	case "EVAL", "EVAL_RO":
		_, err = scripts.Load(words[1])
	case "EVALSHA", "EVALSHA_RO":
		if s := scripts.Find(words[1]); s != nil {
			words = slices.Clone(words)
			words[0], words[1] = strings.Replace(c.name, "SHA", "", 1), s.Source
		}
	default:
		err = (&view{engine: p.server.engine}).script(words[1:])
	}
	return words, err
}

// SCRIPT LOAD source | EXISTS sha... | FLUSH [ASYNC | SYNC]
func (v *view) script(a []string) error {
	scripts := &v.engine.scripts
	switch name := strings.ToUpper(a[0]); {
	case name == "LOAD" && len(a) == 2:
		s, err := scripts.Load(a[1])
		if err != nil {
			return err
		}
		v.out = appendText(v.out, s.SHA)
	case name == "EXISTS" && len(a) > 1:
		v.out = appendArray(v.out, len(a)-1)
		for _, sha := range a[1:] {
			v.out = appendBool(v.out, scripts.Find(sha) != nil)
		}
	case name == "FLUSH" && (len(a) == 1 || len(a) == 2 && (strings.EqualFold(a[1], "ASYNC") || strings.EqualFold(a[1], "SYNC"))):
		scripts.Flush()
		v.out = appendStatus(v.out, "OK")
	default:
		return errors.New("use SCRIPT LOAD <script>, SCRIPT EXISTS <sha1>... or SCRIPT FLUSH")
	}
	return nil
}

// EVAL script count key... argument...
func eval(bySHA, readOnly bool) func(*view, []string) error {
	return func(v *view, a []string) error {
		count, err := parseInt(a[1])
		switch {
		case err != nil:
			return err
		case count < 0:
			return errors.New("Number of keys can't be negative")
		case count > int64(len(a)-2):
			return errors.New("Number of keys can't be greater than number of args")
		}
		var s *script.Script
		if !bySHA {
			s, err = v.engine.scripts.Load(a[0])
		} else if s = v.engine.scripts.Find(a[0]); s == nil {
			err = errNoScript
		}
		if err != nil {
			return err
		}
		inner := *v
		inner.out, inner.protocol, inner.readOnly = nil, 2, readOnly || s.ReadOnly
		inner.running = &script.Call{
			Script: s, Keys: a[2 : 2+count], Args: a[2+count:], Command: inner.call, Urgent: v.draft.Urgent, Usage: &v.usage,
		}
		reply, err := v.engine.runner.Run(v.ctx, inner.running)
		v.appendReply(reply)
		return err
	}
}

// call executes a command of a script.
func (v *view) call(words []string) (script.Reply, error) {
	v.out = v.out[:0]
	if err := v.execute(words); refusalOf(err) != nil {
		return nil, err
	} else if err != nil {
		v.out = appendFailure(v.out, err)
	}
	reply, _ := parseReply(string(v.out))
	return reply, nil
}

// parseReply decodes a reply of this package, in version 2 of the protocol.
func parseReply(text string) (_ script.Reply, rest string) {
	line, rest, _ := strings.Cut(text[1:], "\r\n")
	switch text[0] {
	case '+':
		return script.Status(line), rest
	case '-':
		return script.Failure(line), rest
	}
	number, _ := strconv.ParseInt(line, 10, 64)
	switch {
	case text[0] == ':':
		return number, rest
	case number < 0:
		return nil, rest
	case text[0] == '$':
		return rest[:number], rest[number+2:]
	}
	list := make([]script.Reply, number)
	for i := range list {
		list[i], rest = parseReply(rest)
	}
	return list, rest
}

func (v *view) appendReply(reply script.Reply) {
	var elements []script.Reply
	switch r := reply.(type) {
	case int64:
		v.out = appendInt(v.out, r)
	case string:
		v.out = appendText(v.out, r)
	case script.Status:
		v.out = appendLine(v.out, '+', string(r))
	case script.Failure:
		v.out = appendLine(v.out, '-', string(r))
	case script.Double:
		v.out = v.protocol.appendDouble(v.out, string(r))
	case script.Map:
		v.out, elements = v.protocol.appendMap(v.out, len(r)/2), r
	case []script.Reply:
		v.out, elements = appendArray(v.out, len(r)), r
	default:
		v.out = v.protocol.appendNull(v.out)
	}
	for _, element := range elements {
		v.appendReply(element)
	}
}
