package redisapi

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"tally/counter"
	"tally/internal/access/service"
	"tally/internal/state/draft"
)

const (
	// The memory that a transaction takes beyond smallTransactionBytes counts towards a budget.
	smallTransactionBytes = 16 << 10
	// watchedBytesMax limits the keys that one connection watches.
	watchedBytesMax = 128 << 10
)

// transaction has the commands between MULTI and EXEC. They take effect together or not at all.
type transaction struct {
	requests batch
	size     int  // number of keys
	failed   bool // a command was refused, so EXEC will fail

	caller service.Caller // the sender of MULTI; the session forgets it when the token expires
	bytes  int64          // memory of requests
	taken  int64          // bytes reserved in Service.Transactions
}

func (t *transaction) add(p *pipeline, r *request) error {
	if limit := p.operationsMax(); t.size+r.size > limit {
		return fmt.Errorf("a transaction may have at most %d commands, which name at most %[1]d keys", limit)
	}
	bytes := t.bytes + r.bytes()
	if more := bytes - smallTransactionBytes - t.taken; more > 0 {
		if err := p.server.service.Transactions.Take(&t.caller, more); err != nil {
			return err
		}
		t.taken += more
	}
	t.requests, t.size, t.bytes = append(t.requests, *r), t.size+r.size, bytes
	p.out = appendStatus(p.out, "QUEUED")
	return nil
}

// endTransaction frees the transaction and its watches, if there is one.
func (p *pipeline) endTransaction() {
	t := p.transaction
	if t == nil {
		return
	}
	if t.taken > 0 {
		p.server.service.Transactions.Release(&t.caller, t.taken)
	}
	p.transaction, p.watches = nil, watches{}
}

// watches are the keys that must not change before the next EXEC.
type watches struct {
	list     []draft.Watch
	bytes    int
	revision uint64 // of the last WATCH
	// failed means that a WATCH was refused. EXEC then fails, because some clients ignore the error.
	failed bool
}

// observe makes EXEC fail if the client reads a watched key that has changed. Otherwise a key that
// was missing could appear, be read, and be deleted again: all missing keys have the same revision.
func (w *watches) observe(found []counter.Reading) {
	for i := range w.list {
		watched := &w.list[i]
		if watched.ModRevision == 0 && slices.ContainsFunc(found, func(r counter.Reading) bool { return r.ModRevision != 0 && r.Group == watched.Group }) {
			watched.ModRevision = math.MaxUint64
		}
	}
}

func (p *pipeline) watch(groups []string) error {
	if err := p.server.service.CheckTransaction(&p.caller); err != nil {
		return err
	}
	found, err := p.readGroups(groups, plainField(nil))
	if err != nil {
		return err
	}
	w := &p.watches
	for _, r := range found {
		if slices.ContainsFunc(w.list, func(known draft.Watch) bool { return known.Group == r.Group }) {
			continue
		}
		if limit := p.operationsMax(); len(w.list) == limit || w.bytes+len(r.Group) > watchedBytesMax {
			return fmt.Errorf("a connection may watch at most %d keys, of %d KiB together", limit, watchedBytesMax>>10)
		}
		w.list = append(w.list, draft.Watch{Group: strings.Clone(r.Group), ModRevision: r.ModRevision})
		w.bytes, w.revision = w.bytes+len(r.Group), r.Revision
	}
	return p.ok()
}

func (p *pipeline) unwatch([]string) error {
	p.watches = watches{}
	return p.ok()
}

func (p *pipeline) multi([]string) error {
	if p.transaction != nil {
		return errors.New("MULTI calls cannot be nested")
	}
	p.transaction = &transaction{caller: p.caller, failed: p.watches.failed}
	return p.ok()
}

func (p *pipeline) discard([]string) error {
	if p.transaction == nil {
		return errors.New("DISCARD without MULTI")
	}
	p.endTransaction()
	return p.ok()
}

func (p *pipeline) exec([]string) error { return p.commit("") }

// nameOf returns the name of a command, which may be invalid. It looks through TALLY.ONCE.
func nameOf(words []string) string {
	if strings.EqualFold(words[0], "TALLY.ONCE") {
		return words[min(2, len(words)-1)] // the UUID may be missing
	}
	return words[0]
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
	// Only a program limits its reply, and HRANDFIELD can repeat a long field a thousand times.
	if p.watches.list == nil && !slices.ContainsFunc(t.requests, func(r request) bool { return r.command.read == nil || r.command.name == "HRANDFIELD" }) {
		return p.read(t.requests, true)
	}
	if err := p.submit(t.requests, true, idempotencyKey); err != nil && (!err.Definite() || service.IsTemporary(err)) {
		return err
	} else if err != nil {
		p.server.engine.record("EXEC", err)
		p.countRefusal(err)
		p.out = appendAbort(p.out, err)
	}
	return nil
}

// TALLY.ONCE uuidv7 command...
//
// once executes a command at most once, however often it is repeated with the same UUID.
func (p *pipeline) once(a []string) error {
	key, words := a[0], a[1:]
	if _, ok := counter.ParseUUIDv7(key); !ok {
		return errors.New("TALLY.ONCE needs a UUID of version 7, a new one for each command")
	}
	command, err := p.server.engine.find(words)
	switch {
	case err != nil:
		return err
	case command.name == "EXEC":
		return p.commit(key)
	case p.transaction != nil:
		return errors.New("in a transaction, use TALLY.ONCE only with EXEC")
	case command.parse == nil && command.decide == nil:
		return errors.New("TALLY.ONCE is for commands that change keys, for scripts, and for EXEC")
	}
	r, err := p.parseRequest(command, words)
	if err != nil {
		return err
	}
	if err := p.submit(batch{r}, false, key); err != nil {
		return err
	}
	return nil
}
