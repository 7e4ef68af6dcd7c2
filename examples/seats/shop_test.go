package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
	"tally/server"
	"tally/server/servertest"
)

const page = "../../docs/using/holds.md"

var seeds = flag.Uint64("seeds", need.ByTier[uint64](2, 8), "how many schedules the recipe gets")

func TestReservationExpires(t *testing.T) {
	node := servertest.Start(t)
	s := shop{tally: node.Client(), show: "show"}
	s.answer(t.Context(), "capacity 1 100")
	before := s.answer(t.Context(), "reserve ann 2")
	node.Advance(checkoutTime)
	if after := s.answer(t.Context(), "state ann"); before != "held" || after != "none" {
		t.Errorf("the order was %s, and is %s", before, after)
	}
}

func TestBuyersCanPayWhileTheQuotaIsFull(t *testing.T) {
	node := servertest.Start(t, func(c *server.Config) { c.PrefixBytesMax = map[string]uint64{"show": 1024} })
	s := shop{tally: node.Client(), show: "show"}
	s.answer(t.Context(), "capacity 1 1000")
	for i := 0; s.answer(t.Context(), fmt.Sprintf("reserve order-%d 2", i)) == "held"; i++ {
		if i == 400 {
			t.Fatal("the quota refuses nothing")
		}
	}
	for _, step := range [][2]string{{"pay order-0 2", "paid"}, {"refund order-1 2", "refunded"}, {"refund order-0 2", "refunded"}} {
		if got := s.answer(t.Context(), step[0]); got != step[1] {
			t.Errorf("%s: %s", step[0], got)
		}
	}
}

func TestManual(t *testing.T) {
	s := shop{tally: servertest.Start(t).Client(), show: "show"}
	recipetest.CheckQuotes(t, page, "go", "shop.go", "orders.go")
	recipetest.CheckQuotes(t, "../../docs/using/testing.md", "go", "shop_test.go")
	recipetest.CheckDialogue(t, page, func(line string) string { return s.answer(t.Context(), line) })
}

func TestEveryOrder(t *testing.T) {
	compareWithModel(t, servertest.Start(t), func(s shop, line string) string { return s.answer(t.Context(), line) })
}

// TestEveryOrderInJavaScript uses the functions of seats.js for the commands that they cover.
func TestEveryOrderInJavaScript(t *testing.T) {
	need.Program(t, "node")
	node := servertest.Start(t)
	call := recipetest.Start(t.Context(), t, "node", "../testdata/recipe.mjs", "../seats.js", node.URL())
	compareWithModel(t, node, func(s shop, line string) string {
		command, order, seats := parse(line)
		if function, ok := map[string]string{"reserve": "reserve", "pay": "paid", "state": "stateOf"}[command]; ok {
			return call(fmt.Sprintf("%s({show: %q, order: %q, seats: %d})", function, s.show, order, seats))
		}
		return s.answer(t.Context(), line)
	})
}

// compareWithModel compares the answer and the totals after each step of each schedule.
func compareWithModel(t *testing.T, node *servertest.Node, ask func(shop, string) string) {
	t.Run("days later", func(t *testing.T) {
		newSale(t, node, ask).run("capacity 1 6", "reserve ann 2", "cancel bob", "pay eve 2",
			recipetest.WaitDays, "reserve ann 2", "reserve bob 2", "pay eve 2")
	})
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			newSale(t, node, ask).run(schedule(rand.New(rand.NewPCG(seed, 0)))...)
		})
	}
}

// sale is a shop beside its model.
type sale struct {
	t     *testing.T
	node  *servertest.Node
	ask   func(shop, string) string
	shop  shop
	model model
	done  []string
}

func newSale(t *testing.T, node *servertest.Node, ask func(shop, string) string) *sale {
	return &sale{t: t, node: node, ask: ask, shop: shop{tally: node.Client(), show: t.Name()}, model: model{orders: map[string]*modelOrder{}}}
}

func (s *sale) run(steps ...string) {
	for _, line := range steps {
		waits := recipetest.Waits(line)
		if waits == 0 {
			s.check(line, s.ask(s.shop, line))
			continue
		}
		s.node.Advance(time.Duration(waits) * recipetest.WaitTime)
		s.model.wait(waits)
		s.checkTotals(line)
	}
}

// check gives the model a command that the shop has answered.
func (s *sale) check(line, got string) {
	if want := s.model.answer(parse(line)); !strings.HasPrefix(got, string(want)) {
		s.t.Fatalf("%s: got %s, want %s, after %q", line, got, want, s.done)
	}
	s.checkTotals(line)
}

func (s *sale) checkTotals(line string) {
	reading, err := s.shop.tally.Get(s.t.Context(), s.shop.show)
	got, m := amounts{}, &s.model
	for _, c := range reading.Counters {
		got[c.Key] = c.Value
	}
	if err != nil || got["seats"] != m.free() || got["paid"] != m.sum(paid) || got["refunded"] != m.sum(refunded) {
		s.t.Fatalf("%s: the show has %v (%v), want %d free, %d paid and %d refunded, after %q", line, got, err, m.free(), m.sum(paid), m.sum(refunded), s.done)
	}
	s.done = append(s.done, line)
}

func schedule(random *rand.Rand) []string {
	var commands []string
	for i := range 10 {
		seats := func() int { return []int{-5, 0, 4, 1 + i%3}[min(random.IntN(20), 3)] }
		add := func(command string) { commands = append(commands, fmt.Sprintf("%s o%d %d", command, i, seats())) }
		add("reserve")
		if random.IntN(3) == 0 {
			commands = append(commands, fmt.Sprint("cancel o", i))
		}
		add("pay")
		if random.IntN(3) == 0 {
			add("refund")
		}
		commands = append(commands, fmt.Sprint("state o", i))
		if i%3 == 0 {
			commands = append(commands, fmt.Sprint("capacity ", 2+i, random.IntN(14)-2), "orders")
		}
	}
	commands = slices.Insert(commands, len(commands)-random.IntN(10), "stop")
	return slices.Concat([]string{"capacity 1 6"}, recipetest.Deliver(random, commands), []string{"orders"})
}

func parse(line string) (command, name string, seats int64) {
	_, _ = fmt.Sscan(line, &command, &name, &seats) // not all commands have arguments
	return command, name, seats
}

// model is what the shop should do.
type model struct {
	capacity, version int64
	stopped           bool
	orders            map[string]*modelOrder
}

type modelOrder struct {
	state         status
	seats         int64
	waits         int // since the reservation, which lasts for two
	cannotReserve bool
}

func (m *model) sum(state status) (seats int64) {
	for _, o := range m.orders {
		if o.state == state {
			seats += o.seats
		}
	}
	return seats
}

func (m *model) free() int64 { return m.capacity - m.sum(held) - m.sum(paid) }

func (m *model) wait(waits int) {
	for _, o := range m.orders {
		if o.waits += waits; o.state == held && o.waits >= 2 {
			o.state = none
		}
	}
}

func (m *model) answer(command, name string, seats int64) status {
	switch command {
	case "stop":
		m.stopped = true
		return stopped
	case "capacity":
		version, _ := strconv.ParseInt(name, 10, 64)
		return m.resize(version, seats)
	case "orders":
		states := map[string]status{}
		for name, o := range m.orders {
			if o.state != none {
				states[name] = o.state
			}
		}
		text, _ := json.Marshal(states)
		return status(text)
	}
	if m.orders[name] == nil {
		m.orders[name] = &modelOrder{state: none}
	}
	return m.change(command, m.orders[name], seats)
}

func (m *model) change(command string, o *modelOrder, seats int64) status {
	switch {
	case command == "state":
	case command != "cancel" && seats < 1:
		return "error: an order needs"
	case command == "refund" && o.state == paid && o.seats == seats:
		o.state = refunded
	case o.state == paid || o.state == refunded:
	case command == "cancel":
		o.state, o.cannotReserve = none, true
	case command != "reserve":
		o.state, o.seats = refunded, seats
		if command == "pay" && !m.stopped && seats <= m.free() {
			o.state = paid
		}
	case o.cannotReserve:
	case m.stopped:
		return stopped
	case seats > m.free():
		return soldOut
	default:
		*o = modelOrder{state: held, seats: seats, cannotReserve: true}
	}
	return o.state
}

func (m *model) resize(version, capacity int64) status {
	switch {
	case capacity < 0:
		return "error: versions"
	case version <= m.version:
	case capacity < m.sum(held)+m.sum(paid):
		return tooSmall
	default:
		m.capacity, m.version = capacity, version
	}
	return resized
}
