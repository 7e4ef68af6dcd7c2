package docs_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
	"tally/server/servertest"
)

// These tests run the Python client against real nodes. Those with scripted nodes are in sdk/python/tests.

const pythonPage = "using/python.md"

// python returns the arguments that run a program with the client of this checkout.
func python(program string) []string {
	return []string{"-B", "-u", "-c", "import sys; sys.path.insert(0, '../sdk/python')\n" + program}
}

func TestPythonReadsAParent(t *testing.T) {
	need.Program(t, "python3")
	node := servertest.Start(t)
	check(t, node.Client().DeclareRanking(t.Context(), counter.Ranking{Name: "comments", Prefix: "comment:*:", Key: "score"}))
	program := fmt.Sprintf(`from tally_sdk import Client
tally = Client([%q])
tally.set("comment:1:a", "score", 0)
tally.set("comment:2:a", "score", 5)
print(tally.query({"ranking": "comments", "prefix": "comment:1:"})["results"][0]["entries"])`, node.URL())
	output, err := exec.CommandContext(t.Context(), "python3", python(program)...).CombinedOutput()
	if want := "[{'group': 'comment:1:a', 'value': 0, 'rank': 1}]\n"; err != nil || string(output) != want {
		t.Errorf("got %s, %v, want %s", output, err, want)
	}
}

// pip upgrades an installation from Git only if the version in pyproject.toml has changed.
func TestPythonVersionIsAheadOfReleases(t *testing.T) {
	checkout := lastVersion(t, "../sdk/python/pyproject.toml", `(?m)^version = "(\d+)\.(\d+)\.(\d+)"$`)
	released := lastVersion(t, "../scripts/releases.sh", `(?m)^ +(\d+)\.(\d+)\.(\d+)-[0-9a-f]{40}$`)
	if slices.Compare(checkout, released) <= 0 {
		t.Errorf("sdk/python/pyproject.toml has the version %v, but %v is released; set it to the next version", checkout, released)
	}
}

// lastVersion returns the numbers that pattern captures in its last match in a file.
func lastVersion(t *testing.T, file, pattern string) (version []int) {
	content, err := os.ReadFile(file)
	check(t, err)
	matches := regexp.MustCompile(pattern).FindAllStringSubmatch(string(content), -1)
	if matches == nil {
		t.Fatalf("%s has no version that matches %s", file, pattern)
	}
	for _, text := range matches[len(matches)-1][1:] {
		number, err := strconv.Atoi(text)
		check(t, err)
		version = append(version, number)
	}
	return version
}

// TestPythonReadmeQuotesTheManual checks that the package's front page shows only code that
// TestPythonExamples runs.
func TestPythonReadmeQuotesTheManual(t *testing.T) {
	recipetest.CheckQuotes(t, "../sdk/python/README.md", "python", pythonPage)
}

func TestPythonExamples(t *testing.T) {
	need.Program(t, "asyncio-python")
	examples := strings.Join(manual.Blocks(t, pythonPage, "", "python"), "")
	var want string
	for _, comment := range regexp.MustCompile(`(?m)^print\(.*  # (.*)$`).FindAllStringSubmatch(examples, -1) {
		want += comment[1] + "\n"
	}
	program := regexp.MustCompile(`http://127.0.0.1:810\d`).ReplaceAllString(examples+"URL = 'http://127.0.0.1:8101'", servertest.Start(t).URL()) + `
from types import SimpleNamespace
from django.conf import settings
settings.configure()
request = SimpleNamespace(headers={"X-Request-Id": "a"}, user=SimpleNamespace(username=".."))
assert translate(request).status_code == 200
assert tally.decrease("quota:..", "calls", 3) == -2
tally.set("quota:..", "calls", 1000)
request.headers["X-Request-Id"] = "b"
assert translate(request).status_code == 429
assert tally.increase("a/b", "..", 2**63 - 1) == 2**63 - 1
assert [tally.delete("a/b", ".."), tally.delete("a/b", ".."), tally.get("a/b")] == [True, False, {}]

import unittest
from datetime import datetime, timezone
from unittest import mock
test = unittest.TestCase()
with mock.patch.object(tally, "batch", side_effect=Refused({"code": "no_leader", "status": 503})), test.assertLogs():
    assert translate(request).status_code == 503
with mock.patch.object(tally, "batch", side_effect=Refused({"code": "unauthenticated", "status": 401})):
    test.assertRaises(Refused, translate, request)

def expiry():
    return datetime.fromisoformat(tally.query({"group": "t"})["results"][0]["expires"]["k"])
now = datetime.now(timezone(timedelta(hours=8))).replace(microsecond=123456)
tally.set("t", "k", 1, ttl_if_none=timedelta(days=3000))
assert abs(expiry() - now - timedelta(days=3000)) < timedelta(hours=1)
assert tally.decrease("t", "k", min=0, ttl=now + timedelta(days=1), idempotency_key="mine") == 0
assert expiry() == now + timedelta(days=1, microseconds=-456)
test.assertRaisesRegex(OutcomeUnknown, "idempotency_key_reused", tally.decrease, "t", "k", idempotency_key="mine")
test.assertRaisesRegex(Refused, "out_of_bounds", tally.decrease, "t", "k", min=0)
test.assertRaisesRegex(Refused, "out_of_bounds", tally.increase, "t", "k", max=0)
assert [tally.set("best", "k", n, keep="highest") for n in (5, 3, 7)] == [5, 5, 7]
assert tally.increase("best", "k", 9, max=8, clamp=True, existing=True) == 8
test.assertRaisesRegex(Refused, "^counter_not_found", tally.set, "best", "other", 1, existing=True)

group, ids = "a/b c+%2F&é", [f"{n:04}" for n in range(1200)]
assert tally.holds(group) == []
for part in ids[:600], ids[600:]:
    tally.batch(*[{"op": "decrease", "group": group, "counters": {"k": 2}, "hold": id, "ttl": "1h"} for id in part])
assert [hold["hold"] for hold in tally.holds(group)] == ids
assert tally.holds(group, limit=1) == [{"hold": "0000", "key": "k", "value": -2, "expires": mock.ANY}]
test.assertRaisesRegex(Refused, "invalid_request", tally.holds, group, limit=0)
test.assertRaisesRegex(Refused, "invalid_group", tally.holds, "..")
test.assertRaisesRegex(Refused, "^counter_in_use", tally.set, group, "k", 30)
order = {"op": "decrease", "group": "paid", "counters": {"k": 2}, "hold": "order", "ttl": "1h"}
tally.batch(order, {"op": "confirm", "group": "paid", "hold": "order"})
test.assertRaisesRegex(Refused, "^hold_confirmed", tally.batch, order)

async def concurrently():
    async with AsyncClient(URL) as shared:
        assert [hold["hold"] for hold in await shared.holds(group)] == ids
        queries = [[{"group": "t"}, {"group": ".."}], [{"group": group, "hold": id} for id in ("0001", "none")]]
        assert await asyncio.gather(*(shared.query(*reads) for reads in queries)) == [tally.query(*reads) for reads in queries]
        mixed = await asyncio.gather(shared.query(), shared.query({"nonsense": 1}), shared.query({"group": "t"}), return_exceptions=True)
        assert [mixed[0].code, mixed[1].code, mixed[2]["results"][0]["counters"]] == ["invalid_request", "invalid_request", {"k": 0}]
        calls = [shared.increase("c", "k", n, max=2) for n in (2, 3, "x")] + [shared.increase("..", "k"), shared.delete("c", "none")]
        calls += [shared.get(name) for name in ("t", "..", None)] + [shared.batch({"op": "nonsense"}), shared.batch()]
        return await asyncio.gather(*calls, return_exceptions=True)
got = [getattr(result, "code", result) for result in asyncio.run(concurrently())]
test.assertEqual(got, [2, "out_of_bounds", "invalid_value", "invalid_group", False,
                       {"k": 0}, "invalid_group", "invalid_request", "invalid_request", "invalid_request"])
`
	output, err := exec.CommandContext(t.Context(), "asyncio-python", python(program)...).CombinedOutput()
	if err != nil || string(output) != want {
		t.Errorf("the examples printed (%v)\n%s\nand their comments say\n%s", err, output, want)
	}
}

// TestPythonQuotaThroughFaults runs the page's quota with twelve threads. Its first endpoint is a
// frozen follower, and later the leader is killed.
func TestPythonQuotaThroughFaults(t *testing.T) {
	need.Program(t, "newest-python")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	leader, followers := startWithFrozenFollower(ctx, t)

	program := fmt.Sprintf(`
import collections, logging, threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from tally_sdk import Client
frozen = %q
tally = Client([frozen, %q, %q], timeout=120)
%s
lost = collections.Counter()
class Losses(logging.Handler):
    def emit(self, record):
        lost[record.thread] += frozen in record.getMessage()
logging.basicConfig(level=logging.INFO, handlers=[Losses()])
threads = ThreadPoolExecutor(12)
def admit_all(ids):
    return threads.map(lambda n: admit("busy", str(n)), ids)

input()
print(sum(admit_all(range(200))), max(lost.values()))
input()
admitted = admit_all(range(200, 1100))
print(next(admitted))
input()
print(201 + sum(admitted), tally.get("quota:busy"))
`, followers[0].URL(), leader.URL(), followers[1].URL(), strings.Split(manual.Blocks(t, pythonPage, "Enforce a quota", "python")[0], "print(")[0])
	ask := recipetest.Start(ctx, t, "newest-python", python(program)...)
	if got := ask(""); got != "200 1" {
		t.Fatalf("admitted calls, and the most attempts that a thread has lost: got %q, want 200 and 1", got)
	}
	check(t, followers[0].Process.Signal(syscall.SIGCONT))
	ask("") // the threads are at work
	check(t, leader.Kill())
	if got, want := ask(""), "1000 {'calls': 1000}"; got != want {
		t.Errorf("admitted and counted calls: got %q, want %q", got, want)
	}
}

// TestAsyncClientThroughFaults cancels each reservation, and confirms it at once. Its first endpoint is a
// frozen follower, and later the leader is killed.
func TestAsyncClientThroughFaults(t *testing.T) {
	need.Program(t, "asyncio-python")
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	leader, followers := startWithFrozenFollower(ctx, t)

	program := fmt.Sprintf(`
import asyncio
from tally_sdk import AsyncClient
urls = [%q, %q, %q]
tally = AsyncClient(urls, timeout=120)

async def buy(order):
    reserve = asyncio.create_task(tally.batch({"op": "increase", "group": "g", "counters": {"sold": 1}, "hold": order, "ttl": "10m"}))
    await asyncio.sleep(0)
    reserve.cancel()
    await tally.batch({"op": "confirm", "group": "g", "hold": order})

async def keep_buying(task, stop):
    orders = 0
    while not stop.is_set():
        await buy(f"{task}-{orders}")
        orders += 1
    return orders

async def follow(events, total):
    async for event in events:
        counters = event["counters"] if event["type"] == "reset" else {event["key"]: event["value"]}
        total = counters.get("sold", total)
        if "end" in counters:
            return total

async def main():
    input()
    await asyncio.gather(*(buy(str(n)) for n in range(200)))
    events = tally.watch("g")
    print((await anext(events))["counters"])
    input()
    watched, stop = asyncio.create_task(follow(events, 200)), asyncio.Event()
    buyers = asyncio.gather(*(keep_buying(task, stop) for task in range(64)))
    await buy("last")
    print("buying")
    await asyncio.to_thread(input)
    stop.set()
    sold = 201 + sum(await buyers)
    await tally.set("g", "end", 1)
    print((await tally.get("g"))["sold"] - sold, await watched - sold, await tally.holds("g"))
    await tally.close()

asyncio.run(main())
`, followers[0].URL(), leader.URL(), followers[1].URL())
	ask := recipetest.Start(ctx, t, "asyncio-python", python(program)...)
	if got, want := ask(""), "{'sold': 200}"; got != want {
		t.Fatalf("beside a frozen node: got %q, want %q", got, want)
	}
	check(t, followers[0].Process.Signal(syscall.SIGCONT))
	ask("") // the tasks are at work
	check(t, leader.Kill())
	if got, want := ask(""), "0 0 []"; got != want {
		t.Errorf("the errors of the counter and of the watch, and the open holds: got %q, want %q", got, want)
	}
}

// startWithFrozenFollower starts three nodes, and freezes the first of the followers.
func startWithFrozenFollower(ctx context.Context, t *testing.T) (leader *launch.Node, followers []*launch.Node) {
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, need.Tally(t), "serve")
	check(t, err)
	for _, node := range nodes {
		check(t, node.Start())
		t.Cleanup(func() { check(t, node.Kill()) })
	}
	leader = awaitLeader(ctx, t, nodes)
	followers = slices.DeleteFunc(slices.Clone(nodes), func(node *launch.Node) bool { return node == leader })
	check(t, followers[0].Process.Signal(syscall.SIGSTOP))
	return leader, followers
}

func TestPythonWithTLS(t *testing.T) {
	interpreters := []string{"oldest-python", "newest-python", "oldest-asyncio-python", "asyncio-python"}
	for _, interpreter := range interpreters {
		need.Program(t, interpreter)
	}
	dir, tally := t.TempDir(), need.Tally(t)
	certs := filepath.Join(dir, "tls")
	check(t, exec.CommandContext(t.Context(), tally, "certs", certs, "--nodes", "n1", "--host", "127.0.0.1").Run())
	nodes, err := launch.Nodes(dir, 1, 0, tally, "serve",
		"--http-tls-cert", filepath.Join(certs, "n1.crt"), "--http-tls-key", filepath.Join(certs, "n1.key"))
	check(t, err)
	node, ca := nodes[0], filepath.Join(certs, "ca.crt")
	check(t, node.Start())
	t.Cleanup(func() { check(t, node.Kill()) })
	check(t, exec.CommandContext(t.Context(), tally, "wait", "--writable", "-e", "https://"+node.HTTPAddr, "--ca-file", ca).Run())

	program := fmt.Sprintf(`
import asyncio, importlib.util, os, unittest
from tally_sdk import AsyncClient, Client, EndpointError
node, plain, ca = %q, %q, %q
os.environ.update(TALLY_ENDPOINTS=node, TALLY_CA_FILE=ca)
kind = AsyncClient if importlib.util.find_spec("aiohttp") else Client
async def call_and_close(client, method):
    async with client:
        await getattr(client, method[0])(*method[1:])
def call(client, *method):
    asyncio.run(call_and_close(client, method)) if kind is AsyncClient else getattr(client, method[0])(*method[1:])
call(kind.from_environment(), "increase", "g", "k")
expect = unittest.TestCase().assertRaisesRegex
# The node can reset the connection before its response is read, which would leave a write unknown.
expect(EndpointError, "write its URL with https://", call, kind("http://" + node), "get", "g")
for client, reason in [
    (kind("https://" + node), "certificate verify failed"),
    (kind("https://" + node.replace("127.0.0.1", "localhost"), ca_file=ca), "match"),
    (kind(plain.replace("http:", "https:")), "SSL"),
]:
    expect(EndpointError, reason, call, client, "increase", "g", "k")
`, node.HTTPAddr, servertest.Start(t).URL(), ca)
	for _, interpreter := range interpreters {
		if output, err := exec.CommandContext(t.Context(), interpreter, python(program)...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", interpreter, err, output)
		}
	}
}

func awaitLeader(ctx context.Context, t *testing.T, nodes []*launch.Node) *launch.Node {
	for _, node := range nodes {
		check(t, node.AwaitReady(ctx))
	}
	c, err := client.New([]string{nodes[0].URL()}, client.WithTimeout(time.Minute))
	check(t, err)
	defer func() { check(t, c.Close()) }()
	for {
		status, err := c.Cluster(ctx)
		check(t, err)
		for _, node := range nodes {
			if status.Leader != nil && status.Leader.ID == node.ID {
				return node
			}
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
