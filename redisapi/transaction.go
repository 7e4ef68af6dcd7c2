package redisapi

import (
	"errors"
	"strings"

	"tally/counter"
	"tally/service"
)

// The memory that a transaction takes beyond smallTransactionBytes counts towards a budget.
const smallTransactionBytes = 16 << 10

// transaction has the changes between MULTI and EXEC. They are applied together or not at all.
type transaction struct {
	changes changes
	failed  bool // a command was refused, so EXEC will fail

	caller service.Caller // the sender of MULTI; the session forgets it when the token expires
	bytes  int64          // memory of changes
	taken  int64          // bytes reserved in Service.Transactions
}

func (t *transaction) add(p *pipeline, c change) {
	if limit := p.operationsMax(); t.changes.size+len(c.operations) > limit {
		t.failed = true
		p.fail(counter.Errorf(counter.InvalidRequest, "a transaction may change at most %d keys", limit))
		return
	}
	bytes := t.bytes + c.bytes()
	if more := bytes - smallTransactionBytes - t.taken; more > 0 {
		if err := p.server.service.Transactions.Take(&t.caller, more); err != nil {
			t.failed = true
			p.fail(err)
			return
		}
		t.taken += more
	}
	t.bytes = bytes
	t.changes.add(c)
	p.out = appendStatus(p.out, "QUEUED")
}

// endTransaction frees the transaction, if there is one.
func (p *pipeline) endTransaction() {
	if t := p.transaction; t != nil && t.taken > 0 {
		p.server.service.Transactions.Release(&t.caller, t.taken)
	}
	p.transaction = nil
}

func (p *pipeline) multi([]string) error {
	if p.transaction != nil {
		return errors.New("MULTI calls cannot be nested")
	}
	p.transaction = &transaction{caller: p.caller}
	p.out = appendStatus(p.out, "OK")
	return nil
}

func (p *pipeline) discard([]string) error {
	if p.transaction == nil {
		return errors.New("DISCARD without MULTI")
	}
	p.endTransaction()
	p.out = appendStatus(p.out, "OK")
	return nil
}

func (p *pipeline) exec([]string) error { return p.commit("") }

// isExec reports whether a command, which may be invalid, is EXEC or TALLY.ONCE with EXEC.
func isExec(arguments []string) bool {
	name := arguments[0]
	if strings.EqualFold(name, "TALLY.ONCE") {
		name = arguments[min(2, len(arguments)-1)] // the UUID may be missing
	}
	return strings.EqualFold(name, "EXEC")
}

// commit applies the transaction. With an idempotency key, it is applied at most once, even if it
// is retried.
func (p *pipeline) commit(idempotencyKey string) error {
	t := p.transaction
	if t == nil {
		return errors.New("EXEC without MULTI")
	}
	defer p.endTransaction()
	if t.failed {
		p.out = appendError(p.out, "EXECABORT", "Transaction discarded because of previous errors.")
		return nil
	}
	var outcomes []counter.Outcome
	if t.changes.size > 0 {
		result, err := p.propose(&counter.Mutation{Operations: t.changes.operations(), Batch: true, IdempotencyKey: idempotencyKey})
		if err != nil && err.Definite() && !service.IsTemporary(err) {
			p.out = appendError(p.out, "EXECABORT", err.Detail)
			return nil
		}
		if err != nil {
			return err
		}
		outcomes = result.Outcomes
	}
	p.out = appendArray(p.out, len(t.changes.list))
	p.replyAll(t.changes, outcomes)
	return nil
}

// TALLY.ONCE uuidv7 command...
//
// once executes a command at most once, however often it is repeated with the same UUID.
func (p *pipeline) once(a []string) error {
	key, arguments := a[0], a[1:]
	if _, ok := counter.ParseUUIDv7(key); !ok {
		return errors.New("TALLY.ONCE needs a UUID of version 7, a new one for each command")
	}
	command, err := p.server.find(arguments)
	switch {
	case err != nil:
		return err
	case command.name == "EXEC":
		return p.commit(key)
	case p.transaction != nil:
		return errors.New("in a transaction, use TALLY.ONCE only with EXEC")
	case command.change == nil:
		return errors.New("TALLY.ONCE is for commands that change counters, and for EXEC")
	}
	c, err := p.parseChange(command, arguments[1:])
	if err != nil {
		return err
	}
	result, refusal := p.propose(&counter.Mutation{Operations: c.operations, Batch: len(c.operations) > 1, IdempotencyKey: key})
	if refusal != nil {
		result.Outcomes = []counter.Outcome{{Refused: refusal}}
	}
	p.reply(&c, result.Outcomes)
	return nil
}
