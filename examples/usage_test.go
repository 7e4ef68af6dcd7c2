package examples

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
	"tally/server"
	"tally/server/servertest"
)

const usagePage = "../docs/using/recipes.md"

var seeds = flag.Uint64("seeds", 8, "how many schedules the recipe for usage gets")

var months = []string{"2030-11", "2030-12", "2031-01"}

func TestUsageInTheManual(t *testing.T) {
	needPython(t)
	recipetest.CheckQuotesBelow(t, usagePage, "Usage and invoices", "python", "quota.py")
	recipetest.CheckDialogue(t, usagePage, recipetest.Start(t.Context(), t, interpreter, "quota.py", servertest.Start(t).URL()))
}

func TestUsageInEveryOrder(t *testing.T) {
	needPython(t)
	node := servertest.Start(t)
	python := recipetest.Start(t.Context(), t, interpreter, "quota.py", node.URL())
	compareUsage(t, node, python, nil)
}

// TestUsageInJavaScript bills with quota.js.
func TestUsageInJavaScript(t *testing.T) {
	needPython(t)
	need.Program(t, "node")
	node := servertest.Start(t)
	python := recipetest.Start(t.Context(), t, interpreter, "quota.py", node.URL())
	call := recipetest.Start(t.Context(), t, "node", "testdata/recipe.mjs", "quota.js", node.URL())
	compareUsage(t, node, func(line string) string {
		c := parseUsage(line)
		if c.verb == "bill" {
			return call(fmt.Sprintf("bill({customer: %q, started: '%s-30T23:59:00Z', id: %q, model: %q}, %d)", c.customer, c.month, c.id, c.model, c.tokens))
		}
		return python(line)
	}, []string{"billed", "undefined"})
}

// TestUsageClosesWithoutRoom closes a month whose group, or the whole state, takes no more counters.
func TestUsageClosesWithoutRoom(t *testing.T) {
	needPython(t)
	need.Program(t, "node")
	node := servertest.Start(t, func(c *server.Config) { c.StateBytesMax = 1 << 20 })
	python := recipetest.Start(t.Context(), t, interpreter, "quota.py", node.URL())
	javaScript := recipetest.Start(t.Context(), t, "node", "testdata/recipe.mjs", "quota.js", node.URL())
	python("bill crowded 2030-01 a 5 small")
	python("bill python 2030-01 a 5 small")
	javaScript("bill({customer: 'js', started: '2030-01-02', id: 'a'}, 5)")

	fillUntil(t, node, counter.TooManyCounters, 1, func(int) string { return "usage:crowded:2030-01" })
	fillUntil(t, node, counter.StateFull, 1000, func(n int) string { return fmt.Sprint("filler:", n) })
	for _, customer := range []string{"crowded", "python", "js"} {
		if got := python("close " + customer + " 2030-01"); !strings.HasPrefix(got, `{"closed": true, "micros": 10,`) {
			t.Errorf("%s: got %s, want a closed invoice of 10 micros", customer, got)
		}
	}
}

// TestUsageOfManyModels bills more models than a group has counters.
func TestUsageOfManyModels(t *testing.T) {
	needPython(t)
	node := servertest.Start(t)
	want := map[string]int64{}
	const program = `import quota; quota.PRICES = {f"m{i}": 2 for i in range(25)}; quota.main()`
	python := recipetest.Start(t.Context(), t, interpreter, "-c", program, node.URL())
	for i := range 25 {
		if got := python(fmt.Sprintf("bill acme 2030-01 call-%d 5 m%d", i, i)); got != "billed" {
			t.Fatalf("model %d: got %s", i, got)
		}
		want[fmt.Sprintf("m%d:tokens", i)] += 5
		want[fmt.Sprintf("m%d:micros", i)] += 10
	}
	invoice, _ := json.Marshal(map[string]any{"closed": true, "micros": 250, "lines": want})
	if got := python("close acme 2030-01"); !sameAnswer(got, string(invoice)) {
		t.Errorf("got %s, want %s", got, invoice)
	}
}

// fillUntil creates counters in batches until the node refuses one with the code.
func fillUntil(t *testing.T, node *servertest.Node, code counter.Code, batchSize int, groupOf func(n int) string) {
	for first := 0; ; first += batchSize {
		var batch []counter.Operation
		for n := first; n < first+batchSize; n++ {
			batch = append(batch, client.OpIncrease(groupOf(n), map[string]int64{fmt.Sprint(n): 1}))
		}
		_, err := node.Client().Batch(t.Context(), batch)
		if errors.Is(err, code) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// compareUsage compares the answer to each step of each schedule. wording has pairs
// of the model's answer and the program's, where they differ.
func compareUsage(t *testing.T, node *servertest.Node, ask func(string) string, wording []string) {
	schedules := map[string][]string{"limits": usageLimits} // by customer
	for seed := range *seeds {
		customer := fmt.Sprint("seed-", seed)
		schedules[customer] = usageSchedule(rand.New(rand.NewPCG(seed, 0)), customer)
	}
	for customer, steps := range schedules {
		t.Run(customer, func(t *testing.T) {
			m := newUsageModel()
			for i, line := range steps {
				if waits := recipetest.Waits(line); waits > 0 {
					node.Advance(time.Duration(waits) * recipetest.WaitTime)
				} else if got, want := ask(line), strings.NewReplacer(wording...).Replace(m.answer(parseUsage(line))); !sameAnswer(got, want) {
					t.Fatalf("%s: got %s, want %s, after %q", line, got, want, steps[:i])
				}
			}
		})
	}
}

func sameAnswer(got, want string) bool {
	var a, b map[string]any
	if json.Unmarshal([]byte(want), &b) != nil {
		return strings.HasPrefix(got, want)
	}
	return json.Unmarshal([]byte(got), &a) == nil && reflect.DeepEqual(a, b)
}

// usageLimits has what random schedules miss: the last day of an ID.
var usageLimits = []string{
	"bill limits 2030-11 a 120 small",
	recipetest.WaitDays,
	"bill limits 2030-11 a 120 small",
	"invoice limits 2030-11",
}

func usageSchedule(random *rand.Rand, customer string) []string {
	var commands, invoices []string
	amount := func() int { return []int{-120, 0, 9000, 1 + random.IntN(3000)}[min(random.IntN(12), 3)] }
	for i := range 16 {
		call := fmt.Sprintf("%s %s call-%d", customer, months[i/8], i)
		commands = append(commands, fmt.Sprintf("bill %s %d %s", call, amount(), []string{"small", "large"}[i%2]))
		if i%8 == 5 {
			commands = append(commands, "close "+customer+" "+months[i/8], "invoice "+customer+" "+months[i/8])
		}
	}
	for _, month := range months {
		invoices = append(invoices, "invoice "+customer+" "+month)
	}
	return append(recipetest.Deliver(random, commands), invoices...)
}

type usageCommand struct {
	verb, customer, month, id, model string
	tokens                           int64
}

func parseUsage(line string) (c usageCommand) {
	_, _ = fmt.Sscan(line, &c.verb, &c.customer, &c.month, &c.id, &c.tokens, &c.model) // only bill has all arguments
	return c
}

// usageModel is what the recipe should do for one customer.
type usageModel struct {
	calls  map[string]modelCall
	closed map[string]bool
}

type modelCall struct {
	usageCommand
	invoice string // its month, "" until the call is billed
}

func newUsageModel() *usageModel {
	return &usageModel{calls: map[string]modelCall{}, closed: map[string]bool{}}
}

func (m *usageModel) answer(c usageCommand) string {
	switch call := m.calls[c.id]; {
	case c.verb == "close" || c.verb == "invoice":
		m.closed[c.month] = m.closed[c.month] || c.verb == "close"
		return m.invoice(c.month)
	case c.tokens < 0:
		return "error: a "
	case call.invoice == "":
		open := slices.IndexFunc(months, func(month string) bool { return month >= c.month && !m.closed[month] })
		m.calls[c.id] = modelCall{usageCommand: c, invoice: months[open]}
	}
	return "billed"
}

func (m *usageModel) invoice(month string) string {
	lines, total := map[string]int64{}, int64(0)
	for _, call := range m.calls {
		if call.invoice == month && call.tokens > 0 {
			cost := call.tokens * map[string]int64{"small": 2, "large": 15}[call.model]
			lines[call.model+":tokens"] += call.tokens
			lines[call.model+":micros"] += cost
			total += cost
		}
	}
	text, _ := json.Marshal(map[string]any{"closed": m.closed[month], "micros": total, "lines": lines})
	return string(text)
}

// testUsage runs each job on two workers, while the leader is killed and the month is closed.
func testUsage(ctx context.Context, t *testing.T, c *cluster) {
	needPython(t)
	const jobs, tokens = 90, 7
	command := append([]string{"quota.py"}, c.urls...)
	var deliveries atomic.Int64
	var closed string
	inParallel(func() {
		ask := insist(t, recipetest.Start(ctx, t, interpreter, command...))
		for n := deliveries.Add(1); n <= 2*jobs; n = deliveries.Add(1) {
			call := fmt.Sprint("acme 2030-12 job-", (n+1)/2)
			ask(fmt.Sprint("bill ", call, " ", tokens, " small"))
			if n == jobs/2 {
				c.killLeader(ctx)
				closed = ask("close acme 2030-12")
			}
		}
	})
	c.restart(ctx)
	ask := insist(t, recipetest.Start(ctx, t, interpreter, command...))
	if now := ask("invoice acme 2030-12"); now != closed {
		t.Errorf("the invoice was closed as %s, and is %s", closed, now)
	}
	var december, january struct{ Micros int64 }
	c.check(json.Unmarshal([]byte(closed), &december))
	c.check(json.Unmarshal([]byte(ask("invoice acme 2031-01")), &january))
	if december.Micros+january.Micros != 2*jobs*tokens {
		t.Errorf("the invoices have %d and %d micros; want %d tokens at 2 each", december.Micros, january.Micros, jobs*tokens)
	}
}
