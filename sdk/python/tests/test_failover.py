"""Runs the scenarios of the Go and JavaScript clients for failover, hung nodes and slow nodes.

The nodes are functions in virtual time, so that hanging costs nothing. The scenarios for discovery,
automatic batching and concurrency limits are missing, because this client has none of those.
"""

import math
import re
from collections.abc import Callable

from scripted import ClientTest, outcome
from tally_sdk import Client
from tally_sdk._attempt import Attempt
from tally_sdk._node import Node

# A node gets the attempt's timeout and the time that it may take, and returns the attempt's result.
Behavior = Callable[[float, float], Attempt]
LATENCY = 0.001


def refusal(code: str, status: int = 503, retry_after: int = 0) -> Attempt:
    return Attempt(code, {"code": code, "status": status}, status, definite=True, retry_after=retry_after)


class Scenarios(ClientTest):
    def setUp(self) -> None:
        super().setUp()
        self.nodes: dict[str, Behavior] = {}
        self.tried = ""  # the name of the node of each attempt
        self.wait = 0.0  # of the current request, if it is a long poll

        def send(node: Node, path: str, body: bytes, headers: dict[str, str], timeout: float) -> Attempt:
            name, behavior = node.url[-1], self.nodes[node.url[-1]]
            self.tried += name
            self.wait = int("0" + "".join(re.findall(r"wait=(\d+)ms", path))) / 1000
            self.sleep(LATENCY)
            return behavior(timeout, int(headers["X-Tally-Timeout"].removesuffix("ms")) / 1000)

        self.patch("tally_sdk._node.Node._send", send)

    def cluster(self, *behaviors: Behavior, timeout: float = 15) -> Client:
        """Returns a client of nodes with the names a, b and c."""
        self.nodes, self.tried = dict(zip("abc", behaviors, strict=False)), ""
        return self.client(*(f"http://127.0.0.1:1/{name}" for name in self.nodes), timeout=timeout)

    def attempts(self, client: Client, calls: int = 1, pause: float = 0) -> str:
        """Makes calls that must succeed, and returns the nodes that they have tried."""
        self.tried = ""
        for _ in range(calls):
            self.assertEqual(outcome(client), 1)
            self.sleep(pause)
        return self.tried

    def well(self, timeout: float, allowed: float) -> Attempt:
        body = {"results": [{"counters": {"k": 1}}], "events": [{"value": 1}], "cursor": "c"}
        return Attempt(body=body, status=200)

    def down(self, timeout: float, allowed: float) -> Attempt:
        return Attempt("connection refused", definite=True)

    def down_behind_proxy(self, timeout: float, allowed: float) -> Attempt:
        return Attempt("bad gateway", status=502)

    def reset(self, timeout: float, allowed: float) -> Attempt:
        return Attempt("connection reset")

    def busy(self, timeout: float, allowed: float) -> Attempt:
        return refusal("overloaded", retry_after=30)

    def hung(self, timeout: float, allowed: float) -> Attempt:
        self.sleep(timeout)
        return Attempt("timed out")

    def electing(self, seconds: float) -> Behavior:
        """Returns a node that holds each request until there is a leader."""
        elected_at = self.now + seconds

        def respond(timeout: float, allowed: float) -> Attempt:
            self.sleep(min(allowed, max(elected_at - self.now, 0)))
            return self.well(timeout, allowed) if self.now >= elected_at else refusal("no_leader")

        return respond

    def once(self, first: Behavior, later: Behavior) -> Behavior:
        behaviors = [first]
        return lambda *limits: (behaviors.pop() if behaviors else later)(*limits)

    def test_a_bad_node_is_tried_once(self) -> None:
        for bad in (self.busy, self.down, self.down_behind_proxy, self.reset, self.hung, self.electing(math.inf)):
            self.assertEqual(self.attempts(self.cluster(bad, self.well), 200, pause=1), "a" + "b" * 200)

    def test_calls_do_not_return_to_a_dead_leader(self) -> None:
        for dead in (self.down, self.down_behind_proxy, self.reset, self.hung):
            for election in (0.2, 0.4, 0.6, 0.8, 1.5, 3):
                with self.subTest(dead=dead.__name__, election=election):
                    client = self.cluster(dead, *[self.electing(election)] * 2, timeout=0.5)
                    while outcome(client) != 1:
                        pass
                    self.assertIn(self.attempts(client, 100, pause=1), ("b" * 100, "c" * 100))

    def test_a_call_succeeds_as_soon_as_an_election_ends(self) -> None:
        for dead in (self.down, self.down_behind_proxy):
            for election in (1, 5, 10, 13):
                started = self.now
                self.attempts(self.cluster(dead, *[self.electing(election)] * 2))
                self.assertAlmostEqual(self.now - started, election, delta=0.1)

    def test_a_slow_refusal_leaves_time_for_a_third_node(self) -> None:
        self.assertEqual(self.attempts(self.cluster(self.electing(math.inf), self.hung, self.well, timeout=2)), "abc")

    def test_a_hung_node_is_not_tried_again_after_brief_failures_of_the_others(self) -> None:
        client = self.cluster(self.hung, self.once(self.reset, self.well), self.once(self.reset, self.well))
        self.assertEqual(self.attempts(client, 200, pause=1), "abc" + "b" * 200)

    def test_a_rolling_restart_avoids_a_hung_node(self) -> None:
        client = self.cluster(self.hung, self.down, self.well)
        self.assertEqual(self.attempts(client), "abc")
        self.nodes.update(b=self.well, c=self.down)
        self.assertEqual(self.attempts(client), "cb")

    def test_a_node_that_hung_is_used_once_the_others_are_down(self) -> None:
        client = self.cluster(self.once(self.hung, self.well), self.well, self.down)
        self.assertEqual(self.attempts(client), "ab")
        self.nodes["b"] = self.down
        self.assertEqual(self.attempts(client, 3), "bcaaa")

    def test_a_busy_node_does_not_end_a_call_that_another_can_serve(self) -> None:
        self.assertEqual(self.attempts(self.cluster(self.busy, self.once(self.reset, self.well))), "abb")

    def test_a_call_that_cannot_be_served_in_time_fails_at_once(self) -> None:
        self.assertEqual(outcome(self.cluster(self.busy, self.busy)), "Refused overloaded")
        self.assertEqual((self.tried, self.now), ("ab", 2 * LATENCY))

    def test_calls_stay_with_one_node_if_all_are_slow(self) -> None:
        def slow(timeout: float, allowed: float) -> Attempt:
            self.sleep(allowed)
            return self.well(timeout, allowed)

        self.assertEqual(self.attempts(self.cluster(slow, slow, slow), 3), "aaa")

    def test_a_call_ends_at_its_timeout_if_all_nodes_hang(self) -> None:
        self.assertEqual(outcome(self.cluster(self.hung, self.hung, self.hung)), "OutcomeUnknown outcome_unknown")
        self.assertEqual(self.tried, "abc")
        self.assertAlmostEqual(self.now, 15, delta=0.1)

    def test_without_a_quorum_the_error_is_definite(self) -> None:
        self.assertEqual(outcome(self.cluster(self.down, self.electing(math.inf), self.down)), "Refused no_leader")

    def test_a_node_that_goes_down_does_not_hide_its_error(self) -> None:
        for code, status in [("no_leader", 503), ("disk_full", 507)]:
            node = self.once(lambda *_, error=(code, status): refusal(*error), self.down)
            self.assertEqual(outcome(self.cluster(node)), f"Refused {code}")

    def test_an_outage_causes_no_retry_storm(self) -> None:
        self.assertEqual(outcome(self.cluster(self.down, self.down, self.down)), "Refused unreachable")
        self.assertLessEqual(len(self.tried), 3 * (5 + 15 * 2))  # five short pauses, and then at least 0.5 s

    def test_a_request_in_progress_does_not_bring_calls_back_to_a_failed_node(self) -> None:
        def overtaken(timeout: float, allowed: float) -> Attempt:
            self.assertEqual(outcome(client), 1)  # as if in another thread
            return self.well(timeout, allowed)

        client = self.cluster(self.once(overtaken, self.hung), self.well)
        self.assertEqual(self.attempts(client, 3), "aabbb")

    def test_a_node_that_answers_a_request_in_progress_is_no_longer_avoided(self) -> None:
        def overtaken(timeout: float, allowed: float) -> Attempt:
            self.assertEqual(outcome(client), "OutcomeUnknown outcome_unknown")  # as if in another thread
            self.nodes["a"] = self.well
            return self.well(timeout, allowed)

        client = self.cluster(self.once(overtaken, self.hung), self.reset)
        self.attempts(client)
        self.assertIn(self.attempts(client, 3), ("aaa", "baaa"))

    def test_a_watch_leaves_a_node_that_hangs_or_is_cut_off(self) -> None:
        for bad in (self.hung, self.electing(math.inf)):
            next(self.cluster(bad, self.well).watch("g"))
            self.assertEqual(self.tried, "ab")
            watch = self.cluster(self.once(self.well, bad), self.well).watch("g")
            self.assertEqual([next(watch)["value"] for _ in range(3)], [1, 1, 1])
            self.assertEqual(self.tried, "aabb")

    def test_the_wait_of_a_watch_does_not_make_its_node_slow(self) -> None:
        def restarting(timeout: float, allowed: float) -> Attempt:
            self.sleep(self.wait)
            return refusal("shutting_down")

        client = self.cluster(self.once(self.well, self.once(restarting, self.well)), self.well)
        watch = client.watch("g")
        next(watch)
        next(watch)
        self.nodes["b"] = self.reset
        self.assertEqual(self.attempts(client), "ba")
