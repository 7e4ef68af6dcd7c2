package redisapi

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/encoding/wire"
	"tally/internal/redisapi/internal/script"
	"tally/internal/state/draft"
)

const (
	// programReplyBytesMax limits the reply to a transaction or a script.
	programReplyBytesMax = 1 << 20
	// The cluster stores a reply to TALLY.ONCE. It may be onceReplyBytes longer than its commands, and
	// have at most onceReplyBytesMax.
	onceReplyBytes    = 4 << 10
	onceReplyBytesMax = 64 << 10
)

// program is a list of commands that the leader executes as one transaction. It is sent as:
//
//	atomic byte (0 or 1) | protocol byte | database byte | token text | number of commands uvarint |
//	for each command: number of words uvarint, each word as text
type program struct {
	// atomic means that the commands are those of MULTI. Otherwise each succeeds or fails on its own.
	atomic   bool
	protocol version
	database int
	token    string // "" if the node that received the commands requires none
	commands [][]string
}

func (p *program) append(dst []byte) []byte {
	atomic := byte(0)
	if p.atomic {
		atomic = 1
	}
	dst = wire.AppendText(append(dst, atomic, byte(p.protocol), byte(p.database)), p.token)
	dst = binary.AppendUvarint(dst, uint64(len(p.commands)))
	for _, words := range p.commands {
		dst = binary.AppendUvarint(dst, uint64(len(words)))
		for _, word := range words {
			dst = wire.AppendText(dst, word)
		}
	}
	return dst
}

func decodeProgram(data []byte) (program, error) {
	r := wire.Reader[string]{Data: string(data)}
	p := program{atomic: r.Byte() != 0, protocol: version(r.Byte()), database: int(r.Byte()), token: r.Text()}
	p.commands = make([][]string, r.Count(2))
	for i := range p.commands {
		p.commands[i] = make([]string, r.Count(1))
		for j := range p.commands[i] {
			p.commands[i][j] = r.Text()
		}
		if len(p.commands[i]) == 0 {
			r.Failf("a command is empty")
		}
	}
	if p.database >= counter.RedisDatabases {
		r.Failf("there is no database %d", p.database)
	}
	return p, r.End()
}

// digest identifies the program for TALLY.ONCE. A retry may have a new token, and EVAL in place of
// EVALSHA.
func (p program) digest() counter.Digest {
	p.token, p.protocol, p.commands = "", max(2, p.protocol), slices.Clone(p.commands)
	for i, words := range p.commands {
		words = slices.Clone(words)
		if words[0] = strings.ToUpper(words[0]); strings.HasPrefix(words[0], "EVALSHA") {
			words[0], words[1] = "EVAL", strings.ToLower(words[1])
		} else if strings.HasPrefix(words[0], "EVAL") {
			words[0], words[1] = "EVAL", script.SHA(words[1])
		}
		p.commands[i] = words
	}
	return counter.DigestOf(p.append(nil))
}

// Engine has the commands and the scripts of a node. While the node leads, its engine executes the
// transactions of all nodes, even if it serves no Redis clients itself.
type Engine struct {
	service      *service.Service
	authenticate func(token string) (identity.Principal, error)
	commands     map[string]*command
	commandNames string // sorted, for the error about an unknown command
	scripts      script.Cache
	runner       *script.Runner
	unsupported  unsupported
}

// NewEngine returns an engine. authenticate is as in Config.
func NewEngine(s *service.Service, authenticate func(token string) (identity.Principal, error)) *Engine {
	e := &Engine{service: s, authenticate: authenticate, commands: commands(), runner: script.NewRunner()}
	e.commandNames = strings.Join(slices.Sorted(maps.Keys(e.commands)), " ")
	return e
}

// Interpret is the interpreter for cluster.Node.Interpret.
func (e *Engine) Interpret(t *draft.Transaction) (draft.Program, *counter.Error) {
	p, err := decodeProgram(t.Program)
	if err != nil {
		return nil, counter.Errorf(counter.InvalidRequest, "the forwarded commands cannot be decoded: %v", err)
	}
	caller, refusal := e.identify(p.token)
	if refusal != nil {
		return nil, refusal
	}
	replyBytesMax := programReplyBytesMax
	if t.IdempotencyKey != "" {
		replyBytesMax = min(onceReplyBytesMax, onceReplyBytes+len(t.Program))
	}
	return func(ctx context.Context, d *draft.Draft) ([]byte, *counter.Error) {
		v := &view{protocol: p.protocol, ctx: ctx, engine: e, draft: d, caller: caller, database: p.database}
		return p.run(v, replyBytesMax)
	}, nil
}

// identify verifies a forwarded token. The node that forwarded it has accepted it, so a refusal
// means that the nodes have different keys for a moment, or that the token has just expired.
func (e *Engine) identify(token string) (*service.Caller, *counter.Error) {
	if token == "" {
		return &service.Caller{Principal: identity.Principal{Role: identity.RoleAdmin}}, nil
	}
	if e.authenticate == nil {
		return nil, counter.Errorf(counter.Overloaded, "the leader checks no tokens, so it cannot know what this one allows; give all nodes the same --identity")
	}
	principal, err := e.authenticate(token)
	if err != nil {
		_, reason := describe(err)
		return nil, counter.Errorf(counter.Overloaded, "the leader does not accept the token: %s", reason)
	}
	caller := &service.Caller{Principal: principal}
	return caller, e.service.CheckTransaction(caller)
}

func (p *program) run(v *view, replyBytesMax int) ([]byte, *counter.Error) {
	if p.atomic {
		v.out = appendArray(v.out, len(p.commands))
	}
	for _, words := range p.commands {
		err := v.ctx.Err()
		if err == nil {
			err = v.execute(words)
		}
		if refusal := refusalOf(err); refusal != nil {
			return nil, refusal
		}
		aborted := err != nil && p.atomic
		if aborted {
			v.draft.RollBack(0)
			v.out = appendAbort(nil, err)
		} else if err != nil {
			v.out = appendFailure(v.out, err)
		}
		if len(v.out) > replyBytesMax {
			return nil, counter.Errorf(counter.InvalidRequest, "a reply may have at most %d MiB; with TALLY.ONCE at most %d KiB more than its commands, and %d KiB; nothing was changed",
				programReplyBytesMax>>20, onceReplyBytes>>10, onceReplyBytesMax>>10)
		}
		if aborted {
			break
		}
	}
	return v.out, nil
}

// refusalOf returns the refusal for an error that ends a whole program, or nil. Such an error is no
// reply: it takes no entry in the log, and TALLY.ONCE does not remember it.
func refusalOf(err error) *counter.Error {
	if limit, ok := errors.AsType[script.LimitError](err); ok {
		return counter.Errorf(counter.InvalidRequest, "%s; nothing was changed", limit)
	}
	switch {
	case errors.Is(err, errNoScript):
		return counter.Errorf(counter.InvalidRequest, "%v", err).WithParam(paramSHA)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return counter.Errorf(counter.Overloaded, "the commands did not end before their deadline, or waited for long scripts; try again later")
	}
	return nil
}
