"""Tests AsyncClient against scripted nodes. The name keeps it from interpreters that lack aiohttp."""

import asyncio
import contextvars
import gc
import importlib.util
import inspect
import json
import logging
import re
import socket
import subprocess
import sys
import textwrap
import threading
import unittest
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any
from unittest import mock

import test_client
import test_holds
import test_timeline
import test_watch
from scripted import (
    FORBIDDEN,
    HANG,
    LOST,
    NO_LEADER,
    OUT_OF_BOUNDS,
    PATIENCE,
    SUCCESS,
    CertificateTest,
    ClientTest,
    Request,
    Response,
    ScriptedTest,
    events,
    header,
    in_child,
    outcome,
    problem,
)
from tally_sdk import AsyncClient, Client, EndpointError, OutcomeUnknown, Refused
from tally_sdk._dispatcher import UNSHARED_TIME, Dispatcher
from tally_sdk._sharing import (
    ALONE,
    CALL_BYTES_MAX,
    QUERIES,
    QUERY_PARTS_MAX,
    READS,
    WRITES,
)

logging.getLogger("tally_sdk").addHandler(logging.NullHandler())  # or warnings would be printed


class Blocking:
    """Gives an AsyncClient the interface of Client, so that both pass the same tests."""

    def __init__(self, client: AsyncClient) -> None:
        self._client, self._loop = client, asyncio.new_event_loop()

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method = getattr(self._client, name)
        return lambda *arguments, **options: self._loop.run_until_complete(method(*arguments, **options))

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def watch(self, *groups: str, **options: str) -> Iterator[dict]:
        watch = self._client.watch(*groups, **options)
        while event := self._loop.run_until_complete(anext(watch, None)):
            yield event

    def end(self) -> None:
        self.close()
        self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        self._loop.close()


class ThroughAsyncClient(ScriptedTest):
    def client(self, *nodes: Any, **options: Any) -> Any:
        client = Blocking(AsyncClient([getattr(node, "url", node) for node in nodes], **options))
        self.addCleanup(client.end)
        return client


class VirtualTime(ClientTest):
    """Time passes only while a call pauses."""

    def setUp(self) -> None:
        resume = Dispatcher._resume

        def skip_pause(dispatcher: Dispatcher, job: Any, pause: float) -> None:
            self.sleep(pause)
            resume(dispatcher, job, 0)

        self.patch("tally_sdk._dispatcher.Dispatcher._resume", skip_pause)
        super().setUp()


class Outcomes(ThroughAsyncClient, VirtualTime, test_client.Outcomes):
    pass


class Failover(ThroughAsyncClient, VirtualTime, test_client.Failover):
    test_a_child_opens_its_own_connection = None  # a child is refused, as Configuration shows


class Arguments(ThroughAsyncClient, VirtualTime, test_client.Arguments):
    def test_both_clients_have_the_same_methods(self) -> None:
        def methods(cls: type) -> dict[str, object]:
            names = [name for name in vars(cls) if name == "__init__" or not name.startswith("_")]
            return {name: inspect.signature(getattr(cls, name)).parameters for name in names}

        self.assertEqual(methods(AsyncClient), methods(Client))


class Configuration(ThroughAsyncClient, VirtualTime, test_client.Configuration):
    def test_another_event_loop_is_refused(self) -> None:
        client = self.client(self.node(SUCCESS))
        self.assertEqual(outcome(client), 1)
        for call in (client._client.get("g"), client._client.close()):
            self.assertRaisesRegex(RuntimeError, "one client for each loop", asyncio.run, call)
        self.assertEqual(outcome(client), 1)

    def test_a_child_cannot_use_the_connections_of_its_parent(self) -> None:
        node = self.node(SUCCESS)
        client = self.client(node)
        self.assertEqual(outcome(client), 1)
        in_child(lambda: self.assertRaisesRegex(RuntimeError, "after the fork", outcome, client))
        self.assertEqual((outcome(client), len(node.requests)), (1, 2))

    def test_a_child_can_use_a_client_that_has_made_no_call(self) -> None:
        node = self.node(SUCCESS)
        client = AsyncClient(node.url)
        in_child(lambda: self.assertEqual(outcome(Blocking(client)), 1))


class Timeline(ThroughAsyncClient, VirtualTime, test_timeline.Timeline):
    pass


class Holds(ThroughAsyncClient, VirtualTime, test_holds.Holds):
    pass


class Watches(ThroughAsyncClient, VirtualTime, test_watch.Watches):
    test_a_watch_behaves_like_a_generator = None


class Connections(ThroughAsyncClient, CertificateTest):
    def test_only_the_ca_file_and_the_right_name_are_trusted(self) -> None:
        node, ca = self.node(SUCCESS, tls=self.certificate("ca")), self.directory / "ca"
        self.certificate("other")
        self.assertEqual(outcome(self.client(node, ca_file=ca)), 1)
        with mock.patch.dict("os.environ", SSL_CERT_FILE=str(ca)):
            self.assertEqual(outcome(self.client(node)), 1)
            other_name = self.client(node.url.replace("127.0.0.1", "localhost"), ca_file=ca)
            for client in (self.client(node, ca_file=self.directory / "other"), other_name):
                self.assertRaisesRegex(EndpointError, "certificate verify failed", outcome, client)

    def test_an_intermediate_ca_is_trusted(self) -> None:
        self.assert_intermediate_ca_is_trusted()

    def test_a_later_address_is_used_in_the_same_attempt(self) -> None:
        node = self.node(SUCCESS)
        ports = self.silent_port(), node.server_port
        addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]
        self.patch("socket.getaddrinfo", lambda *_, **__: addresses)
        with self.assertNoLogs("tally_sdk", "INFO"):
            self.assertEqual(outcome(self.client(f"http://localhost:{node.server_port}")), 1)

    def test_a_replaced_ca_file_is_used(self) -> None:
        self.certificate("ca")
        client = self.client(self.node(SUCCESS, tls=self.certificate("next")), ca_file=self.directory / "ca")
        self.assertRaises(EndpointError, outcome, client)
        (self.directory / "next").replace(self.directory / "ca")
        self.assertEqual(outcome(client), 1)

    def test_a_timeout_is_definite_only_before_the_request_is_sent(self) -> None:
        silent = f"http://127.0.0.1:{self.silent_port()}"
        self.assertEqual(outcome(self.client(silent, timeout=0.1)), "Refused unreachable")
        self.assertEqual(outcome(self.client(self.node(HANG), timeout=1)), "OutcomeUnknown outcome_unknown")


def bulk(*results: object) -> Response:
    return Response(200, {"results": results})


def failed(response: Response, **fields: object) -> dict:
    return {"error": response.body, **fields}


def hold(op: str, name: str = "h") -> dict:
    return {"op": op, "group": "g", "hold": name}


class Gate:
    """A step that responds only once the test has opened it."""

    def __init__(self, step: object) -> None:
        self._step, self._opened, self._arrivals = step, threading.Event(), threading.Semaphore(0)
        self.open = self._opened.set

    def __call__(self) -> object:
        self._arrivals.release()
        self._opened.wait(PATIENCE)
        return self._step

    async def arrival(self) -> None:
        assert await asyncio.to_thread(self._arrivals.acquire, timeout=PATIENCE), "no request has arrived"


class AsyncTest(VirtualTime, unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        super().setUp()
        self.patch("http.server.ThreadingHTTPServer.request_queue_size", 1024)

    async def asyncSetUp(self) -> None:
        loop, errors = asyncio.get_running_loop(), []
        loop.set_debug(False)
        loop.set_exception_handler(lambda _, context: errors.append(context))
        self.addCleanup(lambda: self.assertEqual(errors, []))

    def client(self, *nodes: Any, **options: Any) -> AsyncClient:
        client = AsyncClient([node.url for node in nodes], **options)
        self.addAsyncCleanup(client.close)
        return client

    async def cancel(self, call: Awaitable[object]) -> None:
        """Cancels a call as soon as it has begun."""
        task = asyncio.ensure_future(call)
        asyncio.get_running_loop().call_soon(task.cancel)
        with self.assertRaises(asyncio.CancelledError):
            await task


async def outcomes(*calls: Awaitable[object]) -> list[object]:
    results = await asyncio.gather(*calls, return_exceptions=True)
    return [f"{type(r).__name__} {r.code}" if isinstance(r, Refused | OutcomeUnknown) else r for r in results]


def increases(client: AsyncClient, count: int = 2) -> Awaitable[list[object]]:
    return outcomes(*(client.increase("g", "k") for _ in range(count)))


def paths(node: Any) -> list[str]:
    return [request.path.removeprefix("/v1/") for request in node.requests]


def keys(request: Request) -> list[str]:
    return [change["idempotencyKey"] for change in request.body.get("changes", [])] or [request.headers["Idempotency-Key"]]


BOTH = bulk(SUCCESS.body, SUCCESS.body)


class Sharing(AsyncTest):
    async def test_each_write_of_a_bulk_request_has_its_own_outcome(self) -> None:
        limited = failed(problem("rate_limited", 429), retryAfter=7)
        node = self.node(bulk({**SUCCESS.body, "replayed": True}, failed(OUT_OF_BOUNDS), limited), SUCCESS)
        client = self.client(node)
        calls = client.batch({"op": "x"}, idempotency_key='a"\\'), client.increase("g", "k"), client.increase("g", "k")
        self.assertEqual(await outcomes(*calls), [SUCCESS.body, "Refused out_of_bounds", 1])
        first, second = node.requests
        self.assertEqual(first.body["changes"][0], {"idempotencyKey": 'a"\\', "operations": [{"op": "x"}]})
        self.assertEqual((header(node, "Idempotency-Key"), paths(node)), ([None, keys(first)[2]], ["bulk", "batch"]))
        self.assertEqual(second.body["operations"], first.body["changes"][2]["operations"])
        self.assertGreaterEqual(self.now, 7)

    async def test_reads_share_a_query(self) -> None:
        node = self.node(bulk({"counters": {"k": 1}}, failed(FORBIDDEN)))
        client = self.client(node)
        self.assertEqual(await outcomes(client.get("a"), client.get("b")), [{"k": 1}, "Refused forbidden"])
        self.assertEqual([request.body for request in node.requests], [{"reads": [{"group": "a"}, {"group": "b"}]}])

    async def test_each_query_of_a_shared_request_has_its_own_results(self) -> None:
        a, b, c = ({"group": name} for name in "abc")
        node = self.node(Response(200, {"revision": 7, "results": [a, failed(FORBIDDEN), c]}))
        client = self.client(node)
        want = [{"revision": 7, "results": [a, failed(FORBIDDEN)]}, {"revision": 7, "results": [c]}]
        self.assertEqual(await outcomes(client.query(a, b), client.query(c)), want)
        self.assertEqual([request.body for request in node.requests], [{"reads": [a, b, c]}])

    async def test_equal_reads_are_sent_once_and_have_their_own_results(self) -> None:
        a, b = ({"group": name} for name in "ab")
        first, second = ({"counters": {"k": value}} for value in (1, 2))
        node = self.node(Response(200, {"revision": 7, "results": [first, second]}))
        client = self.client(node)
        got = await outcomes(client.query(a), client.query(b), client.query(a))
        self.assertEqual([request.body for request in node.requests], [{"reads": [a, b]}])
        self.assertEqual([one["results"] for one in got], [[first], [second], [first]])
        got[0]["results"][0]["counters"].clear()
        self.assertEqual(got[2]["results"], [first])

    async def test_retries_share_a_request_on_the_next_node(self) -> None:
        garbage = [1, {}, {"error": 1}, {"error": {"code": "x", "definite": True}}, failed(NO_LEADER, retryAfter="1")]
        whole = [LOST, NO_LEADER, bulk(SUCCESS.body), bulk(failed(NO_LEADER), failed(NO_LEADER))]
        for step in whole + [bulk(result, result) for result in garbage]:
            with self.subTest(step):
                bad, good = self.node(step), self.node(BOTH)
                client = self.client(bad, good)
                self.assertEqual(await increases(client) + await increases(client), [1] * 4)
                self.assertEqual((paths(bad), paths(good)), (["bulk"], ["bulk", "bulk"]))
                self.assertEqual(sorted(keys(bad.requests[0])), sorted(keys(good.requests[0])))

    async def test_only_a_definite_failure_of_a_bulk_request_is_a_refusal(self) -> None:
        unknown = failed(problem("outcome_unknown", 504, definite=False))
        for step, want in [
            (FORBIDDEN, "Refused forbidden"),
            (LOST, "OutcomeUnknown outcome_unknown"),
            (Response(403, b"of a proxy"), "OutcomeUnknown outcome_unknown"),
            (bulk(unknown, unknown), "OutcomeUnknown outcome_unknown"),
        ]:
            self.assertEqual(await increases(self.client(self.node(step, FORBIDDEN))), [want] * 2)

    async def test_successes_of_another_cluster_are_not_ours(self) -> None:
        ours = self.node(SUCCESS.of_cluster("a"), NO_LEADER)
        client = self.client(ours, self.node(bulk(SUCCESS.body, failed(NO_LEADER)).of_cluster("b"), NO_LEADER))
        await client.increase("g", "k")
        self.assertEqual(await increases(client), ["OutcomeUnknown outcome_unknown"] * 2)

    async def test_calls_go_alone_for_a_while_if_bulk_requests_are_not_supported(self) -> None:
        for step in (Response(403, b"no"), Response(404, b"no"), Response(413, b"no"), problem("route_not_found", 404)):
            node = self.node(step, *[SUCCESS] * 4, BOTH)
            client = self.client(node)
            for pause in (0, UNSHARED_TIME, 0):
                self.assertEqual(await increases(client), [1, 1])
                self.sleep(pause)
            self.assertEqual(paths(node), ["bulk", *["batch"] * 4, "bulk"])

    async def test_reads_go_alone_if_a_proxy_refuses_their_query(self) -> None:
        client = self.client(self.node(Response(413, b"no"), bulk({"counters": {}})))
        self.assertEqual(await outcomes(client.get("a"), client.get("b")), [{}, {}])

    async def test_calls_go_alone_if_only_that_can_help(self) -> None:
        backlog = failed(problem("overloaded", 503))
        for script in ([LOST, Response(502, b"")], [problem("invalid_request", 400)], [bulk(backlog, backlog)]):
            node = self.node(*script, SUCCESS, SUCCESS, BOTH)
            client = self.client(node)
            self.assertEqual(await increases(client) + await increases(client), [1] * 4)
            self.assertEqual(paths(node), [*["bulk"] * len(script), "batch", "batch", "bulk"])

    async def test_calls_stay_together_if_the_node_is_busy(self) -> None:
        busy = failed(problem("overloaded", 503), busy=True, retryAfter=1)
        node = self.node(bulk(busy, busy), BOTH)
        self.assertEqual((await increases(self.client(node)), paths(node)), ([1, 1], ["bulk", "bulk"]))

    async def test_each_attempt_has_the_token_of_its_caller(self) -> None:
        user: contextvars.ContextVar[str] = contextvars.ContextVar("user")
        both = threading.Barrier(2, timeout=PATIENCE)

        def lost_together() -> object:
            both.wait()  # or one user's retry could take the second step
            return LOST

        node = self.node(lost_together, lost_together, BOTH)
        client = self.client(node, token=user.get)

        async def increase_as(name: str) -> int:
            user.set(name)
            return await client.increase(name, "k")

        self.assertEqual(await outcomes(*map(increase_as, "abab")), [1] * 4)
        for request in node.requests:
            groups = [change["operations"][0]["group"] for change in request.body["changes"]]
            self.assertEqual(groups, [request.headers["Authorization"].removeprefix("Bearer ")] * 2)

    async def test_a_lone_call_does_not_wait_for_others(self) -> None:
        self.patch("tally_sdk._dispatcher.LINGER", 3600)
        gate = Gate(SUCCESS)
        client = self.client(self.node(gate, SUCCESS))
        slow = asyncio.ensure_future(client.increase("g", "k"))
        await gate.arrival()
        self.assertEqual((await client.increase("g", "k"), slow.done()), (1, False))
        gate.open()
        await slow

    async def test_a_call_waits_only_briefly_for_slow_requests(self) -> None:
        gate, slow = Gate(SUCCESS), []
        client = self.client(self.node(gate))
        for _ in range(4):
            slow.append(asyncio.ensure_future(client.increase("g", "k")))
            await gate.arrival()
        gate.open()
        self.assertEqual(await outcomes(*slow), [1] * 4)


class Bounds(AsyncTest):
    """Replaces the connections, to see each request and how many are in flight."""

    def setUp(self) -> None:
        super().setUp()
        self.sizes: list[tuple[int, int]] = []  # the calls and the bytes of each request
        self.in_flight = self.most_in_flight = self.latency = 0

        async def send(_: object, node: object, path: str, body: bytes, *rest: object) -> Any:
            content = json.loads(body)
            calls = len(content.get("changes") or content.get("reads") or [content])
            self.sizes.append((calls, len(body)))
            self.in_flight += 1
            self.most_in_flight = max(self.most_in_flight, self.in_flight)
            await asyncio.sleep(0)  # lets the other requests begin
            self.in_flight -= 1
            self.sleep(self.latency)
            result = {**SUCCESS.body, "counters": {"k": 1}}
            return mock.Mock(response={"results": [result] * calls}, body={}, temporary=False)

        self.patch("tally_sdk._aiohttp.Connections.send", send)
        self.tally = AsyncClient("http://127.0.0.1:1")

    async def test_a_burst_is_limited(self) -> None:
        for form, parts, call in [
            (WRITES, WRITES.calls_max, lambda group: self.tally.increase(group, "k")),
            (READS, 100, self.tally.get),
            (QUERIES, 100, lambda group: self.tally.query(*[{"group": group}] * QUERY_PARTS_MAX)),
            (ALONE, QUERY_PARTS_MAX + 1, lambda group: self.tally.query(*[{"group": group}] * (QUERY_PARTS_MAX + 1))),
        ]:
            self.sizes, self.most_in_flight = [], 0
            await asyncio.gather(*(call(f"g{i}") for i in range(form.calls_max * (form.requests_max + 1))))
            self.assertEqual([calls for calls, _ in self.sizes], [parts] * (form.requests_max + 1))
            self.assertEqual(self.most_in_flight, form.requests_max)

    async def test_large_calls_keep_requests_small(self) -> None:
        await asyncio.gather(*(self.tally.increase("g" * (CALL_BYTES_MAX - 100), "k") for _ in range(200)))
        self.assertLess(max(size for _, size in self.sizes), 300_000)
        self.sizes.clear()
        await asyncio.gather(*(self.tally.increase("g" * CALL_BYTES_MAX, "k") for _ in range(2)))
        self.assertEqual([calls for calls, _ in self.sizes], [1, 1])

    async def test_a_write_that_has_waited_out_its_timeout_is_refused(self) -> None:
        self.latency = 15
        got = await outcomes(self.tally.batch(hold("confirm")), self.tally.batch(hold("release")))
        self.assertEqual((got[1], len(self.sizes)), ("Refused unreachable", 1))


class Cancellation(AsyncTest):
    async def test_a_cancelled_write_is_retried_and_close_waits_for_it(self) -> None:
        node = self.node(LOST, NO_LEADER, SUCCESS)
        client = self.client(node)
        with self.assertNoLogs("tally_sdk", "WARNING"):
            await self.cancel(client.increase("g", "k"))
            await client.close()
        self.assertEqual((len(node.requests), len(set(header(node, "Idempotency-Key")))), (3, 1))

    async def test_a_cancelled_close_closes_the_connections_after_the_last_write(self) -> None:
        gate, closed = Gate(LOST), asyncio.Event()
        node = self.node(gate, SUCCESS)
        client = self.client(node)
        connections = client._dispatcher._connections
        close = connections.close

        async def close_and_tell() -> None:
            await close()
            closed.set()

        connections.close = close_and_tell
        await self.cancel(client.increase("g", "k"))
        await gate.arrival()
        await self.cancel(client.close())
        gate.open()
        await asyncio.wait_for(closed.wait(), PATIENCE)
        self.assertEqual(len(node.requests), 2)

    async def test_a_write_ends_if_its_token_comes_from_a_cancelled_task(self) -> None:
        token = mock.Mock(side_effect=[asyncio.CancelledError, "token"])
        client = AsyncClient(self.node(SUCCESS).url, token=token)
        with self.assertRaises(asyncio.CancelledError):
            await client.batch(hold("increase"))
        self.assertEqual(await asyncio.wait_for(client.batch(hold("release")), PATIENCE), SUCCESS.body)
        await asyncio.wait_for(client.close(), PATIENCE)

    async def test_a_cancelled_write_that_fails_is_logged(self) -> None:
        for step, code in [(OUT_OF_BOUNDS, "out_of_bounds"), (LOST, "outcome_unknown")]:
            node = self.node(step)
            client = self.client(node)
            with self.assertLogs("tally_sdk", "WARNING") as logs:
                await self.cancel(client.increase("wallet", "k"))
                await client.close()
            (line,) = logs.output
            self.assertRegex(line, f"cancelled: {code}.*its idempotency key is {keys(node.requests[0])[0]}.*wallet")

    async def test_a_failure_just_before_the_cancellation_is_logged(self) -> None:
        fail = Dispatcher._fail

        def fail_and_cancel(*arguments: Any) -> None:
            fail(*arguments)
            task.cancel()

        self.patch("tally_sdk._dispatcher.Dispatcher._fail", fail_and_cancel)
        task = asyncio.ensure_future(self.client(self.node(OUT_OF_BOUNDS)).increase("g", "k"))
        with self.assertLogs("tally_sdk", "WARNING"), self.assertRaises(asyncio.CancelledError):
            await task

    async def test_a_write_outlasts_the_cancellation_of_all_tasks(self) -> None:
        gate, before = Gate(LOST), asyncio.all_tasks()
        node = self.node(gate, SUCCESS)
        client = self.client(node)
        await self.cancel(client.increase("g", "k"))
        await gate.arrival()
        for task in asyncio.all_tasks() - before - {asyncio.current_task()}:
            task.cancel()
        await client.close()
        gate.open()
        self.assertEqual(len(node.requests), 2)

    @unittest.skipUnless(importlib.util.find_spec("fastapi"), "only the newest interpreter has FastAPI")
    async def test_a_stream_of_fastapi_is_billed_after_its_caller_has_hung_up(self) -> None:
        from fastapi.responses import StreamingResponse

        node, hung_up, finished = self.node(LOST, SUCCESS), asyncio.Event(), []
        client = self.client(node)

        async def stream() -> AsyncIterator[str]:
            try:
                yield "word"
                hung_up.set()
                await asyncio.Event().wait()
            finally:
                finished.append(await client.increase("g", "k"))

        async def receive() -> dict:
            await hung_up.wait()
            return {"type": "http.disconnect"}

        await StreamingResponse(stream())({"type": "http"}, receive, mock.AsyncMock())
        await client.close()
        self.assertEqual((finished, len(node.requests)), ([], 2), "the await is cancelled, and the write goes on")

    async def test_writes_of_one_hold_keep_their_order(self) -> None:
        gate = Gate(LOST)
        node = self.node(gate, SUCCESS)
        client = self.client(node)
        await self.cancel(client.batch(hold("increase"), hold("increase", "other")))
        await gate.arrival()
        await self.cancel(client.batch(hold("confirm"), hold("confirm", "other")))
        await self.cancel(client.batch(hold("release")))
        await client.batch(hold("unrelated", "third"))
        gate.open()
        await client.close()
        sent = [request.body["operations"][0]["op"] for request in node.requests]
        self.assertEqual(sent, ["increase", "unrelated", "increase", "confirm", "release"])

    async def test_a_write_follows_one_that_has_failed(self) -> None:
        client = self.client(self.node(OUT_OF_BOUNDS, SUCCESS))
        got = await outcomes(client.batch(hold("increase")), client.batch(hold("release")))
        self.assertEqual(got, ["Refused out_of_bounds", SUCCESS.body])

    async def test_a_cancelled_read_is_not_retried_but_reveals_a_bad_node(self) -> None:
        gate = Gate(LOST)
        bad, good = self.node(gate), self.node(bulk({"counters": {}}))
        client = self.client(bad, good)
        read = asyncio.ensure_future(client.get("cancelled"))
        await gate.arrival()
        read.cancel()
        gate.open()
        await asyncio.wait(client._dispatcher._requests)
        await client.get("g")
        self.assertEqual((len(bad.requests), [r.body["reads"] for r in good.requests]), (1, [[{"group": "g"}]]))

    async def test_close_does_not_wait_for_a_cancelled_read(self) -> None:
        gate = Gate(HANG)
        self.patch("tally_sdk._api.ATTEMPT_TIMEOUT_MAX", 3600)
        client = self.client(self.node(gate), timeout=3600)
        read = asyncio.ensure_future(client.get("g"))
        await gate.arrival()
        gate.open()
        read.cancel()
        await asyncio.wait_for(client.close(), PATIENCE)

    async def test_a_waiting_watch_ends_with_its_task_or_its_client(self) -> None:
        self.patch("tally_sdk._api.WAIT_MS", (3_600_000, 3_600_000))

        async def follow(client: AsyncClient, seen: list[int]) -> None:
            async for event in client.watch("g"):
                seen.append(event["value"])

        for by_cancelling in (True, False):
            gate, seen = Gate(HANG), []
            client = self.client(self.node(events("a", 1), gate))
            task = asyncio.ensure_future(follow(client, seen))
            await gate.arrival()
            gate.open()
            if by_cancelling:
                task.cancel()
            else:
                await client.close()
            await asyncio.wait([task, *client._dispatcher._requests], timeout=PATIENCE)
            self.assertEqual((seen, task.done(), task.cancelled()), ([1], True, by_cancelling))
            self.assertEqual(client._dispatcher._requests, set())


class Closing(AsyncTest):
    async def running(self, cleanup: Callable[[], Awaitable[object]]) -> "asyncio.Task[None]":
        """Returns a task that runs until it is cancelled, and then awaits cleanup."""

        async def work() -> None:
            try:
                await asyncio.Event().wait()
            finally:
                await cleanup()

        task = asyncio.ensure_future(work())
        await asyncio.sleep(0)
        return task

    async def test_a_task_that_was_just_cancelled_can_still_write(self) -> None:
        self.patch("tally_sdk._lifetime.CLEANUP_TIME", PATIENCE)
        node = self.node(SUCCESS)
        client = self.client(node)

        async def settle() -> None:
            await client.increase("g", "k")
            await client.increase("g", "k")

        task = await self.running(settle)
        task.cancel()
        await client.close()
        self.assertEqual((task.cancelled(), len(node.requests)), (True, 2))
        with self.assertRaisesRegex(RuntimeError, "closed"):
            await client.increase("g", "k")

    async def test_the_wait_for_a_cancelled_task_is_limited(self) -> None:
        self.patch("tally_sdk._lifetime.CLEANUP_TIME", 0.01)
        client, closed = self.client(self.node(SUCCESS)), asyncio.Event()

        async def settle_late() -> None:
            await closed.wait()
            await client.increase("g", "k")

        task = await self.running(settle_late)
        task.cancel()
        await client.close()
        closed.set()
        with self.assertRaisesRegex(RuntimeError, "closed"):
            await task

    @unittest.skipIf(sys.version_info < (3, 11), "Python 3.10 does not tell which tasks are cancelled")
    async def test_other_tasks_do_not_delay_close(self) -> None:
        self.patch("tally_sdk._lifetime.CLEANUP_TIME", 3600)
        task = await self.running(mock.AsyncMock())
        await asyncio.wait_for(self.client(self.node(SUCCESS)).close(), PATIENCE)
        self.assertFalse(task.done())

    async def test_a_child_that_drops_the_client_leaves_its_connections_alone(self) -> None:
        node = self.node(SUCCESS)
        clients = [AsyncClient(node.url)]
        await clients[0].increase("g", "k")
        for _ in range(2):  # until then, callbacks of the event loop keep the client alive
            await asyncio.sleep(0)
        loop = asyncio.get_running_loop()

        def drop() -> None:
            loop.set_exception_handler(lambda *_: None)  # ours would keep aiohttp's session alive
            clients.clear()
            gc.collect()

        in_child(drop)
        async with clients[0] as client:
            await client.increase("g", "k")
        self.assertEqual((len(node.requests), len(node.connections)), (2, 1))


class Endings(ScriptedTest):
    """Each program ends without having waited for its write. It runs in a process of its own."""

    PRELUDE = """
        import asyncio, gc, os, sys
        from tally_sdk import AsyncClient
        tally = AsyncClient(sys.argv[1])

        async def begin(work):
            task = asyncio.ensure_future(work)
            await asyncio.sleep(0)
            return task

        async def abandon():
            (await begin(tally.increase("wallet", "k", idempotency_key="order-1"))).cancel()
    """

    def stderr(self, node: Any, program: str) -> str:
        source = textwrap.dedent(self.PRELUDE) + textwrap.dedent(program)
        command = [sys.executable, "-W", "ignore:This process", "-c", source, node.url]
        result = subprocess.run(command, capture_output=True, text=True, timeout=2 * PATIENCE, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stderr

    def assert_applied(self, program: str) -> None:
        node = self.node(LOST, NO_LEADER.with_header("Retry-After", "0"), SUCCESS)
        self.assertEqual(self.stderr(node, program), "")
        self.assertEqual((len(node.requests), len(set(header(node, "Idempotency-Key")))), (3, 1))

    def assert_logged(self, step: object, event: str, program: str) -> None:
        lines = re.findall(".*its idempotency key is.*", self.stderr(self.node(step), program))
        self.assertEqual(len(lines), 1, lines)
        self.assertRegex(lines[0], f"{event}.*its idempotency key is order-1, and the write was .*wallet")

    def test_without_close(self) -> None:
        self.assert_applied("asyncio.run(abandon())")

    def test_a_task_that_the_end_of_the_loop_cancels(self) -> None:
        self.assert_applied('asyncio.run(begin(tally.increase("g", "k")))')

    def test_a_write_that_begins_when_the_loop_cancels_its_task(self) -> None:
        self.assert_applied("""
            async def work():
                try:
                    await asyncio.Event().wait()
                finally:
                    await abandon()
            asyncio.run(begin(work()))
        """)

    def test_a_cancelled_close(self) -> None:
        self.assert_applied("""
            async def main():
                await abandon()
                (await begin(tally.close())).cancel()
            asyncio.run(main())
        """)

    def test_a_generator_that_closes_the_client_when_the_loop_ends(self) -> None:
        self.assert_applied("""
            async def resource():
                async with tally:
                    await abandon()
                    yield
            async def main():
                global generator
                await anext(generator := resource())
            asyncio.run(main())
        """)

    def test_a_failure_while_the_loop_ends(self) -> None:
        self.assert_logged(OUT_OF_BOUNDS, "out_of_bounds", "asyncio.run(abandon())")

    def test_a_loop_that_stops(self) -> None:
        self.assert_logged(HANG, "the event loop has ended", "asyncio.new_event_loop().run_until_complete(abandon())")

    def test_a_client_that_is_dropped_with_its_closed_loop(self) -> None:
        self.assert_logged(HANG, "the event loop has ended", """
            loop = asyncio.new_event_loop()
            loop.run_until_complete(abandon())
            loop.close()
            del tally, loop
            gc.collect()
            os._exit(0)
        """)

    def test_a_write_that_an_interrupt_has_left_behind(self) -> None:
        self.assert_logged(SUCCESS, "the event loop has ended", """
            tally = AsyncClient(sys.argv[1], timeout=0.05)
            tally._dispatcher._enqueue = lambda job: None
            asyncio.run(abandon())
            os._exit(0)
        """)

    def test_a_child_does_not_report_the_writes_of_its_parent(self) -> None:
        self.assert_logged(HANG, "the event loop has ended", """
            asyncio.new_event_loop().run_until_complete(abandon())
            if os.fork():
                os.wait()
        """)

    def test_a_write_whose_caller_knows_the_outcome_is_not_logged(self) -> None:
        self.assertEqual(self.stderr(self.node(SUCCESS, OUT_OF_BOUNDS), """
            async def main():
                await tally.increase("g", "k")
                await asyncio.gather(tally.increase("g", "k"), return_exceptions=True)
            asyncio.run(main())
        """), "")
