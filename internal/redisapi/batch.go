package redisapi

import (
	"fmt"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/state/draft"
)

// request is a command that is executed together with others: in a pipeline, or in a transaction.
type request struct {
	command *command
	// words is the command for a program. It is nil if the caller has no transactions.
	words []string
	// change has no operations unless the command is a plain change.
	change change
	size   int // number of keys, at least 1
}

// changesNothing reports whether that is known without running the request.
func (r *request) changesNothing() bool {
	return r.command.read != nil || r.command.name == "SCRIPT" || strings.HasSuffix(r.command.name, "_RO")
}

// bytes estimates the memory of r.
func (r *request) bytes() int64 {
	const wordBytes, operationBytes, keyBytes = 24, 256, 32 // without the texts
	total := 0
	for _, word := range r.words {
		total += wordBytes + len(word)
	}
	for i := range r.change.operations {
		o := &r.change.operations[i]
		total += operationBytes + len(o.Group)
		for _, key := range o.Keys {
			total += keyBytes + len(key)
		}
		for _, named := range o.Counters {
			total += keyBytes + len(named.Key)
		}
	}
	return int64(total)
}

// batch is a list of requests that take one entry of the log.
type batch []request

// parseRequest returns the request for a command, if the caller may send it.
func (p *pipeline) parseRequest(c *command, words []string) (request, error) {
	if err := p.admit(c); err != nil {
		return request{}, err
	}
	a, err := c.withGroups(p.database, words[1:])
	if err != nil {
		return request{}, err
	}
	count, _ := c.keyCount(a)
	r := request{command: c, words: words, size: max(1, count)}
	if limit := p.operationsMax(); r.size > limit {
		return r, fmt.Errorf("%s may name at most %d keys", c.name, limit)
	}
	if c.change.plain != never { // the leader parses the others
		if r.change, err = c.parse(c.change, a); err != nil {
			return r, err
		}
	}
	if err = p.choose(&r); err == nil && c.scripting {
		words, err = p.prepareScript(c, words)
	}
	switch { // the parser reuses the list of words
	case err != nil, r.words == nil:
	case p.transaction != nil:
		r.words = slices.Clone(words)
	default:
		p.words = append(p.words, words...)
		r.words = p.words[len(p.words)-len(words):]
	}
	return r, err
}

// choose decides between a plain change and a transaction, and clears r.change for a transaction. It
// clears r.words for users under rules, who have no transactions.
func (p *pipeline) choose(r *request) error {
	forbidden := p.server.service.CheckTransaction(&p.caller)
	transacts := forbidden == nil
	if !transacts {
		r.words = nil
	}
	c, inMulti := &r.change, p.transaction != nil
	needed := c.plain == never || inMulti && p.watches.list != nil ||
		c.operations[0].Expiry.Rule == counter.ExpireAfter && c.operations[0].Expiry.Ms < counter.ExpiryMin.Milliseconds()
	switch {
	case needed && !transacts:
		return forbidden
	case needed, transacts && c.plain == roughly:
	case transacts && inMulti && c.operations[0].Condition.Checked: // NX is often not met, which would refuse all
	default:
		c.operations[0].Whole = c.whole && transacts // rules are about single counters
		if err := p.server.service.Check(&p.caller, &counter.Mutation{Operations: c.operations}); err == nil {
			return nil
		} else if !transacts || !c.whole {
			return err
		}
		// A transaction takes a longer time to live, and may find that it need not change the key.
	}
	r.change = change{}
	return nil
}

// submit executes b as one entry of the log. If that succeeds, it appends the replies. Unless b is
// atomic or has an idempotency key, each request succeeds or fails on its own.
func (p *pipeline) submit(b batch, atomic bool, key string) (err *counter.Error) {
	if p.halted != nil {
		return p.server.service.Classify(&p.caller, p.halted)
	}
	// The state machine refuses all operations of MULTI if EXPIRE finds no key. A transaction then
	// executes the commands. An idempotency key would be used up by the refusal.
	plain, mayMiss := len(b) > 0, false
	for i := range b {
		plain = plain && b[i].change.operations != nil
		mayMiss = mayMiss || atomic && b[i].words != nil && b[i].change.expected == counter.CounterNotFound
	}
	if plain = plain && (!mayMiss || key == ""); plain {
		err = p.propose(b, atomic, key)
	}
	if !plain || mayMiss && err != nil && err.Code == counter.CounterNotFound {
		err = p.transact(b, atomic, key)
	}
	return err
}

// propose executes b as a plain change.
func (p *pipeline) propose(b batch, atomic bool, key string) *counter.Error {
	once := key != "" && !atomic
	independent := !atomic && !once && !slices.ContainsFunc(b, setsSeveralKeys)
	list := p.server.lists.get(len(b))
	m := &counter.Mutation{Operations: *list, IdempotencyKey: key, Independent: independent, Batch: atomic || once && b[0].size > 1}
	for i := range b {
		m.Operations = append(m.Operations, b[i].change.operations...)
	}
	result, err := p.server.service.Change(p.writeCtx, &p.caller, m)
	// A single command can be refused as a whole, because of its idempotency key, a ban or a rule with "while".
	if p.changed(err); err != nil && !atomic && len(b) == 1 && err.Code == b[0].change.expected {
		p.out = b[0].change.appendUnmet(p.out, p.protocol, err.Value)
		return nil
	} else if err != nil {
		return err // the proposer may still read the operations
	}
	*list = m.Operations
	p.server.lists.put(list)
	if atomic {
		p.out = appendArray(p.out, len(b))
	}
	for i, outcomes := 0, result.Outcomes; i < len(b); i++ {
		count := len(b[i].change.operations)
		p.reply(&b[i], outcomes[:count])
		outcomes = outcomes[count:]
	}
	return nil
}

// setsSeveralKeys reports whether r is an MSET that must not be applied in part if one key is refused.
func setsSeveralKeys(r request) bool {
	return len(r.change.operations) > 1 && r.change.operations[0].Kind == counter.Set
}

// reply appends the reply to a plain change.
func (p *pipeline) reply(r *request, outcomes []counter.Outcome) {
	for i := range outcomes {
		if refusal := outcomes[i].Refused; refusal != nil && refusal.Code == r.change.expected {
			p.out = r.change.appendUnmet(p.out, p.protocol, refusal.Value)
			return
		} else if refusal != nil {
			p.server.engine.record(r.command.name, refusal)
			p.fail(refusal)
			return
		}
	}
	p.out = r.change.reply(p.out, outcomes)
}

// transact executes b as a transaction on the leader.
func (p *pipeline) transact(b batch, atomic bool, key string) *counter.Error {
	if atomic && slices.ContainsFunc(b, func(r request) bool { return r.words == nil }) {
		return counter.Errorf(counter.Overloaded, "the rules changed during the transaction; send it again")
	}
	code := program{atomic: atomic, protocol: p.protocol, database: p.database, token: p.token, commands: make([][]string, len(b))}
	t := &draft.Transaction{IdempotencyKey: key, ReadOnly: true}
	size := int64(len(p.token))
	for i := range b {
		code.commands[i], t.ReadOnly = b[i].words, t.ReadOnly && b[i].changesNothing()
		size += b[i].bytes()
	}
	if t.Program = code.append(make([]byte, 0, size)); key != "" {
		t.Request = code.digest()
	}
	if atomic {
		t.Watched, t.WatchedAt = p.watches.list, p.watches.revision
	}
	reply, err := p.server.service.Transact(p.writeCtx, &p.caller, t)
	if p.changed(err); atomic && err != nil && err.Code == counter.RevisionMismatch {
		reply, err = p.protocol.appendNullArray(nil), nil // a watched key has changed
	}
	p.out = append(p.out, reply...)
	return err
}
