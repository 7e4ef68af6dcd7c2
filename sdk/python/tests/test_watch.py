"""Tests how a watch resumes, and how it ends."""

import contextlib
import itertools
import logging
import queue
import socket
import threading
from collections.abc import Callable, Generator, Iterator
from unittest import mock

from scripted import (
    FORBIDDEN,
    HANG,
    LOST,
    NO_LEADER,
    PATIENCE,
    SUCCESS,
    ClientTest,
    Response,
    ScriptedTest,
    events,
    in_child,
    outcome,
    problem,
)
from tally_sdk import EndpointError, Refused, _clock, _dial

logging.getLogger("tally_sdk").addHandler(logging.NullHandler())  # or warnings would be printed


class Watches(ClientTest):
    def test_a_watch_resumes_after_a_long_outage(self):
        node = self.node(events("a", 1, 2), events("b"), LOST, *[NO_LEADER] * 60, events("c", 3), FORBIDDEN)
        watch = self.client(node).watch("g", cursor="start")
        want = [{"value": 1}, {"value": 2, "cursor": "a"}, {"value": 3, "cursor": "c"}]
        self.assertEqual(list(itertools.islice(watch, 3)), want)
        self.assertRaisesRegex(Refused, "forbidden", next, watch)
        self.assertEqual([request.body["cursor"] for request in node.requests], ["start", "a", *"b" * 62, "c"])

    def test_a_watch_reports_that_it_cannot_start(self):
        self.assertRaisesRegex(Refused, "unreachable", next, self.client(self.closed_port()).watch("g"))

    def test_close_ends_a_watch(self):
        client = self.client(self.node(events("a", 1)))
        watch = client.watch("g")
        next(watch)
        client.close()
        self.assertEqual(list(watch), [])
        self.assertRaisesRegex(RuntimeError, "closed", client.get, "g")

    def test_a_watch_outlasts_its_token_function(self) -> None:
        token = mock.Mock(side_effect=["a", *[ConnectionError("no identity service")] * 100, "b"])
        watch = self.client(self.node(events("a", 1), events("b", 2)), token=token).watch("g")
        with self.assertLogs("tally_sdk", "WARNING") as logs:
            self.assertEqual([next(watch)["value"], next(watch)["value"]], [1, 2])
        self.assertIn("no identity service", logs.output[0])

    def test_a_watch_outlasts_a_gateway_without_a_route(self) -> None:
        node = self.node(events("a", 1), *[Response(404, b"no route")] * 40, events("b", 2))
        watch = self.client(node).watch("g")
        self.assertEqual([next(watch)["value"], next(watch)["value"]], [1, 2])

    def test_a_watch_reports_a_mistake_in_the_configuration(self) -> None:
        self.assertRaises(EndpointError, next, self.client(self.node(Response(404, b"?"))).watch("g"))
        self.assertRaises(OSError, next, self.client(self.node(LOST), token=mock.Mock(side_effect=OSError)).watch("g"))
        for status in (400, 401, 403):
            self.assertRaises(EndpointError, list, self.client(self.node(events("a"), Response(status, b"?"))).watch("g"))

    def test_a_watch_waits_as_long_as_the_node_asks(self) -> None:
        full = problem("too_many_watchers", 503).with_header("Retry-After", "30")
        next(self.client(self.node(events("a"), full, full, events("b", 1))).watch("g"))
        self.assertEqual(self.now, 60)

    def test_a_watch_behaves_like_a_generator(self) -> None:
        node = self.node(events("a", 1, 2, 3))
        client = self.client(node)
        with contextlib.closing(client.watch("g")) as watch:
            self.assertIsInstance(watch, Generator)
            self.assertIs(iter(watch), watch)
            self.assertEqual(node.requests, [])
            self.assertEqual([next(watch), watch.send(None)], [{"value": 1}, {"value": 2}])
        self.assertEqual(list(watch), [])

        watch = client.watch("g")
        next(watch)
        self.assertRaises(KeyError, watch.throw, KeyError())
        self.assertEqual(list(watch), [])


class Closing(ScriptedTest):
    """Closes watches that wait in another thread. On its own, each would wait far longer than PATIENCE."""

    def setUp(self) -> None:
        self.patch("tally_sdk._api.WAIT_MS", (3_600_000, 3_600_000))
        self.patch("tally_sdk._api.ATTEMPT_TIMEOUT_MAX", 3600)
        self.patch("tally_sdk._dial.CHECK_INTERVAL", 0.01)
        self.patch("tally_sdk._stop.CHECK_INTERVAL", 0.01)
        self.waiting = threading.Event()

    def hang(self) -> str:
        self.waiting.set()
        return HANG

    def follow(self, watch: Iterator[dict]) -> Callable[[], object]:
        """Reads a watch in a thread. The result waits for the end of the watch, and returns its values."""
        result: queue.Queue[list[int]] = queue.Queue()
        threading.Thread(target=lambda: result.put([event["value"] for event in watch]), daemon=True).start()
        return lambda: result.get(timeout=PATIENCE)

    def test_during_a_request(self) -> None:
        node, other = self.node(events("a", 1), self.hang, SUCCESS), self.node(SUCCESS)
        client = self.client(node, other)
        watch = client.watch("g")
        values = self.follow(watch)
        self.assertTrue(self.waiting.wait(PATIENCE))
        watch.close()
        self.assertEqual(values(), [1])
        self.assertEqual((outcome(client), other.requests), (1, []), "the node has not failed")

    def test_by_closing_the_client(self) -> None:
        client = self.client(self.node(events("a", 1), self.hang))
        values = self.follow(client.watch("g"))
        self.assertTrue(self.waiting.wait(PATIENCE))
        client.close()
        self.assertEqual(values(), [1])

    def test_between_attempts(self) -> None:
        sleep = _clock.sleep

        def announce(seconds: float) -> None:
            self.waiting.set()
            sleep(seconds)

        self.patch("tally_sdk._clock.sleep", announce)
        for seconds in ("999999999", "3000"):  # beyond the call's deadline, and before it
            self.waiting.clear()
            watch = self.client(self.node(events("a", 1), NO_LEADER.with_header("Retry-After", seconds))).watch("g")
            values = self.follow(watch)
            self.assertTrue(self.waiting.wait(PATIENCE))
            watch.close()
            self.assertEqual(values(), [1])

    def test_while_connecting(self) -> None:
        start_connecting = _dial.start_connecting

        def announce(address: tuple, options: list) -> socket.socket:
            self.waiting.set()
            return start_connecting(address, options)

        self.patch("tally_sdk._dial.start_connecting", announce)
        watch = self.client(f"http://127.0.0.1:{self.silent_port()}", timeout=3600).watch("g")
        values = self.follow(watch)
        self.assertTrue(self.waiting.wait(PATIENCE))
        watch.close()
        self.assertEqual(values(), [])

    def test_during_a_tls_handshake(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(PATIENCE)
            watch = self.client(f"https://127.0.0.1:{listener.getsockname()[1]}", timeout=3600).watch("g")
            values = self.follow(watch)
            with listener.accept()[0] as connection:
                connection.recv(1)
                watch.close()
                self.assertEqual(values(), [])

    def test_a_child_does_not_interrupt_its_parent(self) -> None:
        closed = threading.Event()

        def respond_later() -> Response:
            self.waiting.set()
            closed.wait(PATIENCE)
            return events("a", 1)

        client = self.client(self.node(respond_later, events("b", 2)), timeout=3600)
        values = self.follow(itertools.islice(client.watch("g"), 1))
        self.assertTrue(self.waiting.wait(PATIENCE))
        in_child(client.close)
        closed.set()
        self.assertEqual(values(), [1])
