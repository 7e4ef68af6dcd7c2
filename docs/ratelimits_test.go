package docs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/internal/launch"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
	"tally/server/servertest"
)

// startRateLimits runs the Python examples of the guide to rate limits, and compares what they print
// with their comments. It then runs more, and returns a function that evaluates an expression as JSON.
func startRateLimits(ctx context.Context, t *testing.T, interpreter, more string, urls ...string) func(string) string {
	examples := strings.Join(manual.Blocks(t, "using/rate-limits.md", "", "python"), "")
	var want []string
	for _, comment := range regexp.MustCompile(`(?m)^print\(.*  # (.*)$`).FindAllStringSubmatch(examples, -1) {
		want = append(want, comment[1])
	}
	program := regexp.MustCompile(`(?m)^NODES = .*`).ReplaceAllString(examples, fmt.Sprintf("NODES = %q.split()", strings.Join(urls, " ")))
	program = regexp.MustCompile(`timeout=\d+`).ReplaceAllString(program, "timeout=60") // for a busy machine
	ask := recipetest.Start(ctx, t, interpreter, python(program+more+`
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

func TestRateLimitsTellWhenToRetry(t *testing.T) {
	need.Program(t, "oldest-python")
	node := servertest.Start(t)
	ask := startRateLimits(t.Context(), t, "oldest-python", `
ahead, real_time = [], time.time
time.time = lambda: real_time() + sum(ahead)

def during_outage(function, *arguments):
    from unittest import mock
    nowhere = ["http://127.0.0.1:1"]
    with mock.patch.dict(globals(), NODES=nowhere, tally=Client(nowhere, timeout=0.05), logging=mock.Mock()):
        return function(*arguments)
`, node.URL())
	expect := func(expression, want string) {
		t.Helper()
		if got := ask(expression); got != want {
			t.Fatalf("%s is %s, want %s", expression, got, want)
		}
	}
	advance := func(seconds int) {
		node.Advance(time.Duration(seconds) * time.Second)
		ask(fmt.Sprintf("ahead.append(%d)", seconds))
	}
	for recipe, afterWaiting := range map[string]string{"fixed": "[true, true, false]", "sliding": "[true, false, false]"} {
		call, retryAfter := recipe+`_window("a/b", 2, 600)`, recipe+`_retry_after("a/b", 600)`
		expect(call, "true")
		advance(200)
		expect("["+call+", "+call+"]", "[true, false]")
		var seconds int
		check(t, json.Unmarshal([]byte(ask(retryAfter)), &seconds))
		if seconds <= 300 || seconds > 401 {
			t.Fatalf("%s is %d, want about 400", retryAfter, seconds)
		}
		advance(seconds)
		expect("["+call+" for _ in range(3)]", afterWaiting)

		advance(600)
		expect(`tally.get("`+recipe+`:a/b")`, "{}")
		expect(retryAfter, "1")
		expect(`during_outage(`+recipe+`_retry_after, "a/b", 600)`, "600")
	}
	expect(`[during_outage(check, "dan", fail_open)[0] for fail_open in (True, False)]`, "[200, 503]")
	expect(`tally.set("fixed:dan", "calls", 100, ttl="600s") or check("dan", True)[0]`, "429")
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
