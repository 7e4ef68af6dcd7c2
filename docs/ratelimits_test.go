package docs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
	"tally/server"
	"tally/server/servertest"
)

// startRateLimits runs the Python examples of the guide to rate limits, and compares what they print
// with their comments. It then runs more, and returns a function that evaluates an expression as JSON.
func startRateLimits(ctx context.Context, t *testing.T, interpreter, more string, urls ...string) func(string) string {
	examples := strings.Join(manual.Blocks(t, "using/recipes.md", "Rate limits", "python"), "")
	var want []string
	for _, comment := range regexp.MustCompile(`(?m)^print\(.*  # (.*)$`).FindAllStringSubmatch(examples, -1) {
		want = append(want, comment[1])
	}
	program := regexp.MustCompile(`(?m)^NODES = .*`).ReplaceAllString(examples, fmt.Sprintf("NODES = %q.split()", strings.Join(urls, " ")))
	program = regexp.MustCompile(`timeout=\d+`).ReplaceAllString(program, "timeout=60") // for a busy machine
	ask := recipetest.Start(ctx, t, interpreter, python("import json\n"+program+more+`
for line in sys.stdin:
    if line.strip():
        print(json.dumps(eval(line)))
`)...)
	for _, line := range want {
		if got := ask(""); got != line {
			t.Fatalf("an example printed %q, and its comment says %q", got, line)
		}
	}
	return ask
}

// expecting returns a function that compares the JSON of a Python expression.
func expecting(t *testing.T, ask func(string) string) func(expression, want string) {
	return func(expression, want string) {
		t.Helper()
		if got := ask(expression); got != want {
			t.Fatalf("%s is %s, want %s", expression, got, want)
		}
	}
}

func TestRateLimitsTellWhenToRetry(t *testing.T) {
	need.Program(t, "oldest-python")
	node := servertest.Start(t)
	ask := startRateLimits(t.Context(), t, "oldest-python", `
ahead, real_time = [], time.time
time.time = lambda: real_time() + sum(ahead)

def during_outage(function, *arguments):
    import socket
    from unittest import mock
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        nowhere = Client("http://%s:%d" % closed.getsockname(), timeout=0.05)
        with mock.patch.dict(globals(), tally=nowhere, logging=mock.Mock()):
            return function(*arguments)
`, node.URL())
	expect := expecting(t, ask)
	advance := func(seconds int) {
		node.Advance(time.Duration(seconds) * time.Second)
		ask(fmt.Sprintf("ahead.append(%d)", seconds))
	}
	// The fixed window ends 600 s after its first call, and the sliding one is empty 600 s after its last.
	for recipe, want := range map[string]int{"fixed": 400, "sliding": 600} {
		call := recipe + `_window("a/b", 2, 600)`
		expect(call, "0")
		advance(200)
		expect(call, "0")
		var seconds int
		check(t, json.Unmarshal([]byte(ask(call)), &seconds))
		if seconds <= want-100 || seconds > want+1 {
			t.Fatalf("%s is %d, want about %d", call, seconds, want)
		}
		advance(seconds)
		expect("["+call+" == 0 for _ in range(3)]", "[true, true, false]")

		advance(600)
		expect(`tally.get("`+recipe+`:a/b")`, "{}")
	}
	expect(`[during_outage(check, "dan", fail_open)[0] for fail_open in (True, False)]`, "[200, 503]")

	// Names that would be invalid or disabled in a group ID must not escape a limit that fails open.
	for _, name := range []string{`"dan"`, `"\n" * 200`, `"@TOPIC#"`} {
		expect(`[check(`+name+`, True)[0] for _ in range(101)][-2:]`, "[200, 429]")
		expect(`1 < int(check(`+name+`, True)[1]["Retry-After"]) <= 61`, "true")
	}
}

func TestRateLimitsCountWhatTheGuideSays(t *testing.T) {
	need.Program(t, "oldest-python")
	node := servertest.Start(t)
	expect := expecting(t, startRateLimits(t.Context(), t, "oldest-python", `
def reached(*limits):
    try:
        tally.batch(*limits)
    except Refused as error:
        return error.problem["operation"]

both = count_call("day:al", 3, 86400), count_call("hour:al", 2, 3600)
`, node.URL()))

	expect(`[reached(*both) for _ in range(5)]`, "[null, null, 1, 1, 1]")
	node.Advance(time.Hour)
	expect(`[reached(*both) for _ in range(2)]`, "[null, 0]")

	expect(`sum(fixed_window(name_of_address(f"2001:db8:0:1:{n}::{n}"), 5, 3600) == 0 for n in range(50))`, "5")
	expect(`[name_of_address(a) for a in ("2001:db8:0:2::1", "fe80::1%eth0", "192.0.2.1", "::ffff:192.0.2.2")]`,
		`["2001:db8:0:2::/64", "fe80::/64", "192.0.2.1", "192.0.2.2"]`)

	// Under a new name, a lower limit and a shorter window apply at once.
	for _, window := range []string{"fixed_window", "sliding_window"} {
		expect(`[`+window+`("api:al", 3, 86400) == 0 for _ in range(4)]`, "[true, true, true, false]")
		expect(`[`+window+`("api-v2:al", 1, 600) == 0 for _ in range(2)]`, "[true, false]")
		node.Advance(600 * time.Second)
		expect(`[`+window+`(name, 1, 600) == 0 for name in ("api:al", "api-v2:al")]`, "[false, true]")
	}
}

// TestRateLimitsSurviveEveryError lets check meet a full cluster, a full quota, every other error code of a
// node, and the client's own exceptions.
func TestRateLimitsSurviveEveryError(t *testing.T) {
	need.Program(t, "oldest-python")
	const program = `
from unittest import mock
from tally_sdk import EndpointError, OutcomeUnknown

def statuses():
    with mock.patch.object(logging, "error") as log:
        return [check("dan", True)[0], check("dan", False)[0], log.call_count]

def after(error):
    with mock.patch.object(tally, "batch", side_effect=error):
        return statuses()

def fill():
    try:
        while True:
            tally.batch(*[count_call(secrets.token_hex(50), 1, 3600) for _ in range(500)])
    except Refused as error:
        return error.code
`
	const want = "[200, 503, 2]"
	for _, limit := range []func(*server.Config){
		func(c *server.Config) { c.StateBytesMax = 1 << 20 },
		func(c *server.Config) { c.PrefixBytesMax = map[string]uint64{"fixed:": 1 << 20} },
	} {
		expect := expecting(t, startRateLimits(t.Context(), t, "oldest-python", program, servertest.Start(t, limit).URL()))
		expect("fill()", `"state_full"`)
		expect("statuses()", want)
	}

	expect := expecting(t, startRateLimits(t.Context(), t, "oldest-python", program, servertest.Start(t).URL()))
	for _, info := range counter.Codes() {
		if info.Code != counter.OutOfBounds {
			expect(fmt.Sprintf(`after(Refused({"code": %q, "status": %d}))`, string(info.Code), info.Status), want)
		}
	}
	expect(`after(EndpointError("the certificate has expired"))`, want)
	expect(`after(OutcomeUnknown("outcome_unknown", "key", ""))`, want)
	expect(`after(OutcomeUnknown("idempotency_key_expired", "key", ""))`, want)
}

// TestRateLimitsUseTheStatedMemory compares the guide's table with the growth of the state.
func TestRateLimitsUseTheStatedMemory(t *testing.T) {
	need.Program(t, "oldest-python")
	page, err := os.ReadFile("using/recipes.md")
	check(t, err)
	rows := regexp.MustCompile(`(\d+) characters \| (\d+) bytes \| (\d+) bytes`).FindAllStringSubmatch(string(page), -1)
	if len(rows) != 2 {
		t.Fatalf("the table has the rows %q, want two", rows)
	}
	for _, row := range rows {
		for window, stated := range map[string]string{"fixed_window": row[2], "sliding_window": row[3]} {
			ask := startRateLimits(t.Context(), t, "oldest-python", `
import re, urllib3
from unittest import mock

def state_bytes():
    metrics = urllib3.PoolManager().request("GET", NODES[0] + "/metrics").data
    return float(re.search(rb"(?m)^tally_fsm_bytes (.*)", metrics)[1])

def bytes_per_caller(window, length, callers=10_000):
    operations, before = [], state_bytes()
    with mock.patch.object(tally, "batch", lambda *more: operations.extend(more)):  # large batches save time
        for n in range(callers):
            window(f"user{n:06}" if length == 10 else hashlib.sha256(b"%d" % n).hexdigest(), 5, 900)
    for start in range(0, len(operations), 500):
        tally.batch(*operations[start:start + 500])
    return (state_bytes() - before) / callers
`, servertest.Start(t).URL())
			var got, want float64
			check(t, json.Unmarshal([]byte(ask(fmt.Sprintf("bytes_per_caller(%s, %s)", window, row[1]))), &got))
			check(t, json.Unmarshal([]byte(stated), &want))
			if got < 0.9*want || got > 1.1*want {
				t.Errorf("%s uses %.0f bytes for a name of %s characters, and the guide says %s", window, got, row[1], stated)
			}
		}
	}
}

// TestRateLimitsThroughFailover kills the leader while both windows are full, and six callers on
// three nodes keep calling. It takes each call's window from the response, because the callers' own
// clocks cannot tell when a write was applied.
func TestRateLimitsThroughFailover(t *testing.T) {
	const limit, windowMs = 20, 2000
	need.Program(t, "newest-python")
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, need.Tally(t), "serve")
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var urls []string
	for _, node := range nodes {
		check(t, node.Start())
		t.Cleanup(func() { check(t, node.Kill()) })
		urls = append(urls, node.URL())
	}
	awaitLeader(ctx, t, nodes)
	ask := startRateLimits(ctx, t, "newest-python", fmt.Sprintf("LIMIT, SECONDS = %d, %d", limit, windowMs/1000)+`
import threading
from concurrent.futures import ThreadPoolExecutor

ends = {"fixed:busy": [], "sliding:busy": []}
progress, stop = threading.Condition(), threading.Event()

class Recorder(Client):
    def batch(self, *operations, **options):
        response = super().batch(*operations, **options)
        result = response["results"][-1]
        with progress:
            ends[result["group"]].append(round(datetime.fromisoformat(result["expires"]["calls"]).timestamp() * 1000))
            progress.notify()
        return response

class ClientOfThread(threading.local):
    def __getattr__(self, name):
        return getattr(self.client, name)
tally = ClientOfThread()

def call(first):
    tally.client = Recorder(NODES[first:] + NODES[:first], timeout=60)
    while not stop.is_set():
        fixed_window("busy", LIMIT, SECONDS)
        sliding_window("busy", LIMIT, SECONDS)

threads, callers = ThreadPoolExecutor(6), []

def fill_windows():
    with progress:
        callers.extend(threads.submit(call, n % 3) for n in range(6))
        return await_more(LIMIT)

def await_more(count):
    goals = {group: len(allowed) + count for group, allowed in ends.items()}
    with progress:
        return progress.wait_for(lambda: all(len(ends[group]) >= goals[group] for group in ends), 60)

def finish():
    stop.set()
    for caller in callers:
        caller.result()
    return ends
`, urls...)

	leader := awaitLeader(ctx, t, nodes)
	before := ask("fill_windows()")
	check(t, leader.Kill())
	after := ask("await_more(LIMIT + 1)")
	var ends map[string][]int64 // for each allowed call, when its window ends
	check(t, json.Unmarshal([]byte(ask("finish()")), &ends))
	if before != "true" || after != "true" {
		t.Fatalf("enough calls were allowed before the kill: %s, and after it: %s", before, after)
	}

	// The calls of a fixed window share one end, so the same rule holds for both recipes.
	for group, times := range ends {
		slices.Sort(times)
		for i := limit; i < len(times); i++ {
			if times[i]-times[i-limit] < windowMs {
				t.Fatalf("%s allowed %d calls in one window; their windows end at %v", group, limit+1, times[i-limit:i+1])
			}
		}
	}
}
