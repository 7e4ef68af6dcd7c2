package redisapi

import (
	"errors"
	"fmt"

	"tally/counter"
	"tally/service"
)

// pipeline executes the commands of one connection in order. Clients can send many commands before
// they read the replies. Consecutive changes are proposed as one mutation, so that they take one
// entry of the log, and each gets its own reply.
type pipeline struct {
	server *Server
	session
	markIdle func() // lets a full port close the connection

	out []byte // replies that have not been sent

	// changes have been received but not proposed yet.
	changes changes
	// current means that the next read can skip the read index. An earlier read that arrived at the
	// same time has already waited for a read index, and the connection has proposed no change
	// since.
	current bool
	// transaction is nil unless the client has sent MULTI.
	transaction *transaction
	// pipelined means that the last commands arrived together.
	pipelined bool
	// refusedAlone means that the last command arrived alone and got TRYAGAIN.
	refusedAlone bool
	// halted, if not nil, is the error with which all further commands are refused.
	halted error
	closed bool // the connection ends after the replies
}

// begin prepares the pipeline for newly received commands.
func (p *pipeline) begin() {
	p.current, p.pipelined, p.refusedAlone = false, false, false
	p.authenticate()
}

// halt refuses all commands that follow. The connection then ends, because only the client knows which
// of them belong to the same pipeline.
func (p *pipeline) halt(reason error) { p.halted, p.closed = reason, true }

// execute executes a command, or keeps it for the next flush.
func (p *pipeline) execute(arguments []string) {
	command, err := p.server.find(arguments)
	if err == nil && command.change != nil {
		var c change
		if c, err = p.parseChange(command, arguments[1:]); err == nil {
			p.add(c)
			return
		}
	}
	p.flush()
	start := len(p.out)
	if err == nil {
		err = p.run(command, arguments[1:])
	}
	if err != nil {
		if isExec(arguments) {
			p.endTransaction() // as in Redis, even an invalid EXEC ends the transaction
		} else if p.transaction != nil {
			p.transaction.failed = true
		}
		p.out = p.out[:start]
		p.fail(err)
	}
}

// run executes a command that cannot be combined with others, such as a read or EXEC.
func (p *pipeline) run(command *command, arguments []string) error {
	if err := p.admit(command); err != nil {
		return err
	}
	if p.transaction != nil && !command.inTransaction {
		return errors.New("a transaction only changes counters; send this command before MULTI or after EXEC")
	}
	return command.run(p, arguments)
}

// admit returns why a command is not executed now, or nil.
func (p *pipeline) admit(command *command) error {
	switch {
	case p.halted != nil:
		return p.halted
	case !p.authenticated && !command.anyone:
		return counter.Errorf(counter.Unauthenticated, "send a token first: AUTH <token>")
	}
	return nil
}

// parseChange returns the change that a command asks for, if the caller may make it.
func (p *pipeline) parseChange(command *command, arguments []string) (change, error) {
	if err := p.admit(command); err != nil {
		return change{}, err
	}
	c, err := command.change(arguments)
	if err != nil {
		return c, err
	}
	if err := p.server.service.Check(&p.caller, &counter.Mutation{Operations: c.operations}); err != nil {
		if err.Code == counter.BodyTooLarge {
			err.Detail = fmt.Sprintf("%s may name at most %d keys", command.name, p.operationsMax())
		}
		return c, err
	}
	return c, nil
}

// commandBytesMax limits how much memory a client without a token can take.
func (p *pipeline) commandBytesMax() int {
	if !p.authenticated {
		return bufferBytes
	}
	return CommandBytesMax
}

func (p *pipeline) operationsMax() int { return p.server.service.OperationsMax(&p.caller) }

// add queues a change for the transaction or the next flush.
func (p *pipeline) add(c change) {
	if p.transaction != nil {
		p.transaction.add(p, c)
		return
	}
	if p.changes.size+len(c.operations) > p.operationsMax() {
		p.flush()
	}
	p.changes.add(c)
	// The expiry is already past, but counters expire only between mutations. Flush now, or later
	// changes to this counter would be deleted with it.
	if e := &c.operations[0].Expiry; e.Rule == counter.ExpireAt && e.Ms <= p.server.config.Now().UnixMilli() {
		p.flush()
	}
}

// flush applies the pending changes and appends their replies.
func (p *pipeline) flush() {
	if p.changes.size == 0 {
		return
	}
	p.apply(p.changes)
	clear(p.changes.list)
	p.changes = changes{list: p.changes.list[:0]}
}

// apply proposes changes that succeed or fail independently, and appends their replies.
func (p *pipeline) apply(all changes) {
	result, err := p.propose(&counter.Mutation{Operations: all.operations(), Independent: true})
	if err == nil {
		p.replyAll(all, result.Outcomes)
		return
	}
	someMaySucceed := len(all.list) > 1 && (err.Code == counter.StateFull || err.Code == counter.InvalidRequest)
	for _, c := range all.list {
		if someMaySucceed {
			p.apply(changes{list: []change{c}, size: len(c.operations)})
		} else {
			p.fail(err)
		}
	}
}

// propose asks the backend to apply a mutation.
func (p *pipeline) propose(m *counter.Mutation) (counter.Result, *counter.Error) {
	if p.halted != nil {
		return counter.Result{}, p.server.service.Classify(&p.caller, p.halted)
	}
	p.current = false
	result, err := p.server.service.Change(p.server.ctx, &p.caller, m)
	if err != nil && !err.Definite() {
		p.halt(counter.Errorf(counter.Overloaded, "an earlier command of this connection may still take effect; this one changed nothing; repeat it on a new connection"))
	}
	return result, err
}

// replyAll appends the replies to changes, given the outcomes of all their operations.
func (p *pipeline) replyAll(all changes, outcomes []counter.Outcome) {
	for i := range all.list {
		count := len(all.list[i].operations)
		p.reply(&all.list[i], outcomes[:count])
		outcomes = outcomes[count:]
	}
}

// reply appends the reply to a change.
func (p *pipeline) reply(c *change, outcomes []counter.Outcome) {
	for i := range outcomes {
		refusal := outcomes[i].Refused
		switch {
		case refusal == nil:
			continue
		case refusal.Code == c.expected && c.refused == nil:
			p.out = p.protocol.appendNull(p.out)
		case refusal.Code == c.expected:
			p.out = c.refused(p.out, refusal)
		default:
			p.fail(refusal)
		}
		return
	}
	p.out = c.reply(p.out, outcomes)
}

// fail appends an error as reply. Its first word tells programs what to do: TRYAGAIN if nothing was
// changed and the same command may succeed later, and UNKNOWN if it may have been executed.
func (p *pipeline) fail(err error) {
	failure, ok := errors.AsType[*counter.Error](err)
	if !ok { // this package found the command invalid
		p.out = appendError(p.out, "ERR", err.Error())
		return
	}
	word := "ERR"
	switch {
	case !failure.Definite():
		word = "UNKNOWN"
	case failure.Code == counter.Unauthenticated:
		word = "NOAUTH"
	case failure.Code == counter.Forbidden:
		word = "NOPERM"
	case service.IsTemporary(failure):
		word = "TRYAGAIN"
	}
	if word == "TRYAGAIN" && p.halted == nil {
		p.refused(failure)
	}
	p.out = appendError(p.out, word, failure.Detail)
}

// refused handles the refusal of a command that may succeed later. Some clients then repeat the
// whole pipeline, so none of the commands that follow may take effect.
func (p *pipeline) refused(failure *counter.Error) {
	p.markIdle() // otherwise a user could fill the port with refused commands
	p.refusedAlone = !p.pipelined
	if p.pipelined {
		p.halt(errAfterRefusal())
	}
	service.DelayRefusal(p.server.ctx, failure, p.markIdle)
}

func errAfterRefusal() error {
	return counter.Errorf(counter.Overloaded, "an earlier command of this pipeline was refused; this one changed nothing; repeat both on a new connection")
}
