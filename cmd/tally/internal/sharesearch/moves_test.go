package sharesearch

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gomodule/redigo/redis"

	"tally/counter"
)

// A move is one thing that a caller does.
type move struct {
	name string // has the words of its operations or commands
	send func(*caller, *book) response
	// promise enters a success into the book. Its error says why a success is wrong.
	promise func(*book, response) error
	// needs, unless it is nil, says whether the caller would make the move.
	needs func(*book) bool
	// refused, unless it is nil, says why a refusal is wrong.
	refused func(*book, response) error
	// isVariant means that another move does the same in another way.
	isVariant bool
}

func (m move) when(needs func(*book) bool) move { m.needs = needs; return m }
func (m move) variant() move                    { m.isVariant = true; return m }

// owed marks a move that must not be refused in some states.
func (m move) owed(isOwed func(*book) bool) move {
	m.refused = func(k *book, r response) error {
		if isOwed(k) {
			return fmt.Errorf("it must succeed, but got %s", r.refusal)
		}
		return nil
	}
	return m
}

type promise = func(*book, response) error

func just(enter func(*book)) promise {
	return func(k *book, _ response) error { enter(k); return nil }
}

func adds(c int, amount int64) promise { return just(func(k *book) { k.add(c, amount) }) }
func sets(c int, value int64) promise  { return just(func(k *book) { k.set(c, value) }) }
func replaces(value int64) promise     { return just(func(k *book) { k.replace(value) }) }
func deletes(counters ...int) promise  { return just(func(k *book) { k.delete(counters...) }) }
func nothing(*book, response) error    { return nil }

func always(*book) bool          { return true }
func withoutShares(k *book) bool { return !k.hasShares() }
func exists(k *book) bool        { return k.counters[a].exists || k.counters[b].exists }
func isPlain(k *book) bool       { return k.counters[a].exists && !k.counters[b].exists }
func isNoHash(k *book) bool      { return !k.counters[b].exists }

// isStock excludes sales of votes, which a withdrawal may take back whatever the bounds were.
func isStock(k *book) bool { return k.counters[a].given == [2]int64{} }

func batch(p promise, operations ...string) move {
	return move{name: strings.Join(operations, " + "), promise: p, send: func(c *caller, _ *book) response { return c.batch(operations...) }}
}

// command makes a move of Redis commands. No command may be refused on a key without shares.
func command(p promise, text string) move {
	return move{name: text, promise: p, send: func(c *caller, _ *book) response { return c.commands(text) }}.owed(withoutShares)
}

// ceiling is the bound of increases, which three moves must be able to cross. All sales have the bound 0.
const ceiling = 1

func sold(k *book, _ response) error {
	k.add(a, -1)
	return k.within(a, 0, math.MaxInt64)
}

func stocked(k *book, _ response) error {
	k.add(a, 1)
	return k.within(a, math.MinInt64, ceiling)
}

func counterMoves() []move {
	once := batch(nothing, `"op":"once"`).owed(always).variant()
	once.send = func(c *caller, _ *book) response { return c.batch(`"op":"once","ttl":"1h","id":"` + c.newName() + `"`) }
	return []move{
		batch(adds(a, 1), `"op":"increase","counters":{"value":1}`).owed(always),
		batch(stocked, `"op":"increase","counters":{"value":1},"max":1`),
		batch(sold, `"op":"decrease","counters":{"value":1},"min":0`).when(isStock),
		batch(sets(a, 0), `"op":"set","counters":{"value":0}`).owed(withoutShares),
		batch(sets(a, 1), `"op":"set","counters":{"value":1}`).owed(func(k *book) bool { // a correction of a total
			return k.held(a, 1) == 0 && k.held(a, -1) == 0 && k.settled(a)-k.counters[a].own <= 1
		}),
		batch(just(func(k *book) {
			if k.settled(a) < 1 {
				k.set(a, 1)
			}
		}), `"op":"set","counters":{"value":1},"keep":"highest"`).owed(withoutShares),
		batch(deletes(a), `"op":"delete","keys":["value"]`).owed(withoutShares),
		batch(deletes(b), `"op":"delete","keys":["b"]`).owed(withoutShares).variant(),
		batch(deletes(a, b), `"op":"delete","all":true`).owed(always).variant(),
		batch(just(func(k *book) { k.expire(b) }), `"op":"increase","counters":{"b":0},"ttl":"2000-01-01T00:00:00Z"`).owed(always),
		batch(nothing, `"op":"require","keys":["value"],"min":0`).variant(),
		once,
	}
}

func contributionMoves() []move {
	return append(withdrawals(),
		batch(just(func(k *book) { k.contribute(a, voter, 2) }), `"op":"contribute","user":"voter","counters":{"value":2}`).owed(always),
		batch(just(func(k *book) { k.contribute(a, voter, k.counters[a].given[voter]+1) }),
			`"op":"increase-contribution","user":"voter","counters":{"value":1}`).owed(always),
		batch(just(func(k *book) { k.contribute(a, viewer, -1) }), `"op":"contribute","user":"viewer","counters":{"value":-1},"ttl":"2h"`).owed(always),
	)
}

func withdrawals() (moves []move) {
	for user, name := range users {
		withdrawn := just(func(k *book) { k.contribute(a, user, 0) })
		moves = append(moves, batch(withdrawn, `"op":"withdraw","user":"`+name+`","keys":["value"]`).owed(always).variant())
	}
	return moves
}

func release(h int) move {
	isFree := func(k *book) bool { return !k.holds[h].confirmed }
	return batch(func(k *book, _ response) error { return k.release(h) }, `"op":"release","hold":"`+holdIDs[h]+`"`).owed(isFree)
}

// confirm makes a move that confirms a hold, or settles it with nothing used on the counters that it was given.
func confirm(h int, settles bool) move {
	m := batch(func(k *book, _ response) error { return k.confirm(h, !settles) }, `"op":"confirm","hold":"`+holdIDs[h]+`"`)
	if operation := m.name; settles {
		m.name += " with amounts"
		m.send = func(c *caller, k *book) response {
			used := []string{`"value":0`, `"b":0`}
			if k.holds[h].parts[b].fate == absent {
				used = used[:1]
			} else if k.holds[h].parts[a].fate == absent {
				used = used[1:]
			}
			return c.batch(operation + `,"counters":{` + strings.Join(used, ",") + `}`)
		}
	}
	m.refused = func(k *book, r response) error {
		// After hold_not_found, a caller bills with a plain increase.
		if k.holds[h].has(open) || k.holds[h].confirmed && r.refusal != string(counter.HoldConfirmed) {
			return fmt.Errorf("a hold that is open or confirmed got %s", r.refusal)
		}
		return nil
	}
	return m
}

// outliveDeadline makes a move that confirms a short hold, and then waits until its deadline has passed.
func outliveDeadline() move {
	m := batch(func(k *book, _ response) error {
		if err := k.hold(0, 1, a); err != nil {
			return err
		}
		return k.confirm(0, true)
	}, `"op":"increase","counters":{"value":1},"hold":"first","ttl":"1s"`, `"op":"confirm","hold":"first"`)
	send := m.send
	m.name += ", and a wait"
	m.send = func(c *caller, k *book) response {
		defer time.Sleep(2 * time.Second) // in virtual time
		return send(c, k)
	}
	return m
}

func holdMoves() []move {
	holds := func(h int, amount int64, counters ...int) promise {
		return func(k *book, _ response) error { return k.hold(h, amount, counters...) }
	}
	reserved := func(k *book, _ response) error {
		if err := k.hold(1, -1, a); err != nil {
			return err
		}
		return k.within(a, 0, math.MaxInt64)
	}
	return []move{
		batch(holds(0, 1, a), `"op":"increase","counters":{"value":1},"hold":"first","ttl":"1h"`),
		batch(holds(0, 1, a, b), `"op":"increase","counters":{"value":1,"b":1},"hold":"first","ttl":"1h"`),
		batch(reserved, `"op":"decrease","counters":{"value":1},"min":0,"hold":"second","ttl":"1h"`).when(isStock),
		confirm(0, false), confirm(0, true), confirm(1, false), release(0), release(1).variant(),
		outliveDeadline(),
	}
}

// taken is the promise of a command that deletes the first counter, and replies with its value.
func taken(k *book, r response) error {
	if list, isList := r.value.([]any); isList {
		r.value = list[0]
	}
	told, _ := redis.Int64(r.value, nil) // 0 for a missing counter
	return k.take(a, told)
}

// ifApplied keeps a promise only if the last number of the reply is not 0.
func ifApplied(p promise) promise {
	return func(k *book, r response) error {
		if list, isList := r.value.([]any); isList {
			r.value = list[len(list)-1]
		}
		if r.value == int64(0) {
			return nil
		}
		return p(k, r)
	}
}

// renamedOnto is the promise of a RENAME of the value 1 onto the group.
func renamedOnto(k *book, _ response) error {
	if k.hasHolds() {
		return errors.New("it has discarded open holds")
	}
	k.delete(a, b)
	k.set(a, 1)
	return nil
}

func redisMoves() []move {
	hasStock := func(k *book) bool { return isStock(k) && k.counters[a].own+k.held(a, -1) > 0 }
	moves := []move{
		command(replaces(1), "SET GROUP 1"),
		command(taken, "GETDEL GROUP").when(isPlain),
		command(taken, "HGETDEL GROUP FIELDS 1 value"),
		command(ifApplied(sold), "INCREX GROUP BYINT -1 LBOUND 0").when(func(k *book) bool { return isStock(k) && isPlain(k) }),
		// Each of these brings the key back, so the shares must have come along.
		command(nothing, "RENAME GROUP GROUPx; RENAME GROUPx GROUP").when(exists),
		command(nothing, "COPY GROUP GROUPx; DEL GROUP; RENAME GROUPx GROUP").when(exists),
	}
	variants := []move{
		command(nothing, "RENAMENX GROUP GROUPx; RENAMENX GROUPx GROUP").when(exists),
		command(nothing, "MOVE GROUP 1; SELECT 1; MOVE GROUP 0; SELECT 0"),
		command(renamedOnto, "SET GROUPx 1; RENAME GROUPx GROUP").owed(func(k *book) bool { return !k.hasHolds() }),
		command(taken, "GETEX GROUP PXAT 1").when(isPlain),
		command(ifApplied(stocked), "INCREX GROUP UBOUND 1").when(isNoHash),
		command(replaces(0), "GETSET GROUP 0").when(isNoHash),
		command(ifApplied(replaces(1)), "SETNX GROUP 1"),
		command(ifApplied(replaces(1)), "MSETNX GROUP 1"),
		command(ifApplied(sets(a, 1)), "HSETNX GROUP value 1"),
		command(deletes(a), "HDEL GROUP value"),
		command(sets(a, 0), "EVAL return(redis.call('HSET',KEYS[1],'value',0)) 1 GROUP"),
		command(sets(a, 1), "MULTI; HSET GROUP value 1; EXEC"),
	}
	for _, c := range []struct {
		promise
		needs    func(*book) bool
		commands []string
	}{
		{adds(a, 1), isNoHash, []string{"INCR GROUP", "INCRBY GROUP 1", "INCRBYFLOAT GROUP 1", "HINCRBY GROUP value 1", "HINCRBYFLOAT GROUP value 1"}},
		{adds(a, -1), hasStock, []string{"DECR GROUP", "DECRBY GROUP 1"}},
		{replaces(1), always, []string{"SETEX GROUP 9000 1", "PSETEX GROUP 9000000 1", "MSET GROUP 1"}},
		{sets(a, 0), always, []string{"HSET GROUP value 0", "HMSET GROUP value 0"}},
		{deletes(a, b), always, []string{"DEL GROUP", "UNLINK GROUP", "EXPIREAT GROUP 1", "PEXPIREAT GROUP 1", "FLUSHDB", "FLUSHALL"}},
		{nothing, always, []string{"EXPIRE GROUP 9000", "PEXPIRE GROUP 9000000", "PERSIST GROUP"}},
	} {
		for _, text := range c.commands {
			variants = append(variants, command(c.promise, text).when(c.needs))
		}
	}
	for _, m := range variants {
		moves = append(moves, m.variant())
	}
	return moves
}

// otherCommands are the Redis commands that change no key, or only run other commands.
const otherCommands = `AUTH CLIENT CLUSTER COMMAND CONFIG DBSIZE DISCARD ECHO EVALSHA EVALSHA_RO EVAL_RO EXISTS EXPIRETIME
	GET HELLO HEXISTS HGET HGETALL HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN HVALS INFO KEYS MGET MODULE PEXPIRETIME
	PING PSUBSCRIBE PTTL PUNSUBSCRIBE QUIT RANDOMKEY READONLY READWRITE ROLE SCAN SCRIPT SENTINEL STRLEN SUBSCRIBE
	TALLY.ONCE TIME TOUCH TTL TYPE UNSUBSCRIBE UNWATCH WATCH`

func fileMoves() []move {
	reload := func(name string, withUsers, deletes bool) move {
		send := func(c *caller, _ *book) response {
			file := c.export(withUsers)
			if deletes {
				c.batch(`"op":"delete","all":true`)
			}
			return c.load(file)
		}
		isOwed := func(k *book) bool { return deletes || !k.holds[0].has(open) && !k.holds[1].has(open) }
		return move{name: name, send: send, promise: just(func(k *book) { k.reload(withUsers) })}.when(exists).owed(isOwed)
	}
	total := func(c *caller, _ *book) response { return c.load("group,key,value\nGROUP,value,1\n") }
	return []move{
		reload("export, delete and import", false, true),
		reload("export with users, delete and import", true, true).variant(),
		reload("export with users and import", true, false).variant(),
		move{name: "import a total", send: total, promise: sets(a, 1)}.owed(withoutShares).variant(),
	}
}

func allMoves() []move {
	return slices.Concat(counterMoves(), contributionMoves(), holdMoves(), redisMoves(), fileMoves())
}

// endings are the moves that end all shares.
func endings() []move { return append([]move{release(0), release(1)}, withdrawals()...) }
