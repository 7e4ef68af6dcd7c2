"""Tests the client against scripted nodes. Time is virtual: it passes only while the client sleeps."""

import itertools
import math
import os
import pickle
import tempfile
import time
import uuid
import warnings
from unittest import mock

from scripted import HANG, LOST, SUCCESS, Response, ScriptedTest, problem
from tally_sdk import Client, EndpointError, OutcomeUnknown, Refused

NO_LEADER = problem("no_leader", 503).with_header("Retry-After", "1")
FORBIDDEN = problem("forbidden", 403)
UNKNOWN = problem("outcome_unknown", 504, definite=False)
OUT_OF_BOUNDS = problem("out_of_bounds", 409, revision=7, value=3)
EXPIRED = problem("idempotency_key_expired", 422, revision=7, serverTimeMs=4_000_000_000_000)
WRONG_CLUSTER = problem("wrong_cluster", 421)
PROXY = Response(502, {"code": "bad_gateway"})


class ClientTest(ScriptedTest):
    def setUp(self):
        self.now = 0.0
        clock = mock.Mock(monotonic=lambda: self.now, sleep=self.sleep, time_ns=time.time_ns)
        for module in ("_call", "_client", "_cluster"):
            patch = mock.patch(f"tally_sdk.{module}.time", clock)
            patch.start()
            self.addCleanup(patch.stop)

    def sleep(self, seconds):
        self.now += seconds

    def client(self, *nodes, **options):
        client = Client([getattr(node, "url", node) for node in nodes], **options)
        self.addCleanup(client.close)
        return client


def outcome(client, **options):
    try:
        return client.increase("g", "k", **options)
    except (Refused, OutcomeUnknown) as error:
        return f"{type(error).__name__} {error.code}"


def header(node, name):
    return [request.headers.get(name) for request in node.requests]


class Outcomes(ClientTest):
    def test_attempts_of_one_write(self):
        unknown = "OutcomeUnknown outcome_unknown"
        garbage = [Response(200, body) for body in (b'{"res', b"[]", b"{}", b"\xff", b"[" * 100_000)]
        for script, want in [
            ([LOST, PROXY, UNKNOWN, NO_LEADER, problem("rate_limited", 429), SUCCESS], 1),
            ([*garbage, SUCCESS], 1),
            ([problem("of_a_later_release", 503), SUCCESS], 1),
            ([problem("of_a_later_release", 400)], "Refused of_a_later_release"),
            ([NO_LEADER, FORBIDDEN], "Refused forbidden"),
            ([NO_LEADER], "Refused no_leader"),
            ([LOST, OUT_OF_BOUNDS], "Refused out_of_bounds"),
            ([LOST, FORBIDDEN, SUCCESS], 1),
            ([LOST, FORBIDDEN], unknown),
            ([PROXY, NO_LEADER], unknown),
            ([UNKNOWN, problem("overloaded", 503, revision=7)], unknown),
            ([Response(307, b"", {"Location": "/elsewhere"})], unknown),
            ([LOST, EXPIRED], "OutcomeUnknown idempotency_key_expired"),
        ]:
            with self.subTest(script=str(script)[:200]):
                node = self.node(*script)
                self.assertEqual(outcome(self.client(node)), want)
                self.assertGreaterEqual(len(node.requests), len(script))
                (key,) = set(header(node, "Idempotency-Key"))
                self.assertEqual(uuid.UUID(key).version, 7)
                self.assertEqual({request.path for request in node.requests}, {"/v1/batch"})

    def test_a_given_key_may_have_been_sent_before(self):
        for response, want in [
            (FORBIDDEN, "OutcomeUnknown outcome_unknown"),
            (EXPIRED, "OutcomeUnknown idempotency_key_expired"),
            (OUT_OF_BOUNDS, "Refused out_of_bounds"),
        ]:
            node = self.node(response)
            self.assertEqual(outcome(self.client(node), idempotency_key="mine"), want)
            self.assertEqual(set(header(node, "Idempotency-Key")), {"mine"})

    def test_a_refused_connection_is_definite(self):
        self.assertEqual(outcome(self.client(self.closed_port())), "Refused unreachable")
        self.assertEqual(outcome(self.client(self.node(NO_LEADER), self.closed_port())), "Refused no_leader")

    def test_a_failed_read_is_definite(self):
        with self.assertRaisesRegex(Refused, "unreachable"):
            self.client(self.node(LOST)).get("g")
        with self.assertRaisesRegex(Refused, "forbidden"):
            self.client(self.node(Response(200, {"results": [{"error": FORBIDDEN.body}]}))).get("g")

    def test_a_wrong_clock_is_corrected(self):
        node = self.node(EXPIRED, SUCCESS)
        self.assertEqual(outcome(self.client(node)), 1)
        key = uuid.UUID(header(node, "Idempotency-Key")[1])
        self.assertAlmostEqual(key.int >> 80, EXPIRED.body["serverTimeMs"], delta=60_000)

        node = self.node(EXPIRED)
        self.assertEqual(outcome(self.client(node)), "Refused idempotency_key_expired")
        self.assertEqual(len(set(header(node, "Idempotency-Key"))), 3)

    def test_exceptions_survive_pickling(self):
        for response in (OUT_OF_BOUNDS, LOST):
            with self.assertRaises((Refused, OutcomeUnknown)) as raised:
                self.client(self.node(response)).increase("g", "k")
            copy = pickle.loads(pickle.dumps(raised.exception))
            self.assertEqual((vars(copy), str(copy)), (vars(raised.exception), str(raised.exception)))


class Failover(ClientTest):
    def test_calls_stay_with_the_node_that_works(self):
        bad, good = self.node(NO_LEADER), self.node(SUCCESS)
        client = self.client(bad, good)
        self.assertEqual([outcome(client) for _ in range(3)], [1, 1, 1])
        self.assertEqual((len(bad.requests), self.now), (1, 0))
        self.assertEqual(len({request.port for request in good.requests}), 1)

    def test_a_failover_is_logged_but_a_final_refusal_is_not(self):
        with self.assertLogs("tally_sdk", "INFO") as logs:
            self.assertEqual(outcome(self.client(self.node(NO_LEADER, OUT_OF_BOUNDS))), "Refused out_of_bounds")
        (line,) = logs.output
        self.assertIn("no_leader", line)

    def test_a_rate_limit_delays_every_node(self):
        limited = problem("rate_limited", 429).with_header("Retry-After", "7")
        self.assertEqual(outcome(self.client(self.node(limited), self.node(SUCCESS))), 1)
        self.assertGreaterEqual(self.now, 7)
        with self.assertRaises(Refused) as raised:
            self.client(self.node(limited), self.node(SUCCESS), timeout=6).get("g")
        self.assertEqual(raised.exception.problem["retryAfter"], 7)

    def test_an_attempt_ends_if_the_node_hangs(self):
        hung = self.node(HANG)
        self.assertEqual(outcome(self.client(hung, self.node(SUCCESS), timeout=3)), 1)
        self.assertEqual(header(hung, "X-Tally-Timeout")[0], "900ms")

    def test_a_slow_node_is_avoided_until_the_others_keep_failing(self):
        for other, attempts in [([LOST, LOST, SUCCESS], 1), ([NO_LEADER], 2)]:
            slow = self.node(UNKNOWN, SUCCESS)
            slow.requests = Delaying(lambda: self.sleep(4))
            self.assertEqual(outcome(self.client(slow, self.node(*other))), 1)
            self.assertEqual(len(slow.requests), attempts)

    def test_the_client_stays_in_its_cluster(self):
        ours = self.node(SUCCESS.of_cluster("a"), NO_LEADER.of_cluster("a"))
        other = self.node(WRONG_CLUSTER.of_cluster("b; restored"))
        client = self.client(ours, other)
        self.assertEqual(outcome(client), 1)
        self.assertRegex(outcome(client), "^Refused")
        self.assertEqual(set(header(other, "X-Tally-Cluster")), {"a"})

    def test_a_success_of_another_cluster_is_not_ours(self):
        client = self.client(self.node(SUCCESS.of_cluster("a"), NO_LEADER), self.node(SUCCESS.of_cluster("b")))
        self.assertEqual([outcome(client), outcome(client)], [1, "OutcomeUnknown outcome_unknown"])

    def test_the_client_follows_if_all_endpoints_change(self):
        replaced = [WRONG_CLUSTER.of_cluster("b"), SUCCESS.of_cluster("b")]
        first = self.node(SUCCESS.of_cluster("a"), *replaced)
        client = self.client(first, self.node(*replaced))
        self.assertEqual([outcome(client), outcome(client)], [1, 1])
        self.assertEqual(header(first, "X-Tally-Cluster"), [None, "a", "b"])

    def test_the_client_follows_a_restore_although_an_endpoint_is_dead(self):
        for lost in (self.closed_port(), self.node(NO_LEADER.of_cluster("a"))):
            restored = self.node(SUCCESS.of_cluster("a"))
            client = self.client(restored, lost)
            outcome(client)
            restored.requests = Restored(restored)
            started = self.now
            self.assertEqual(outcome(client), 1)
            self.assertGreaterEqual(self.now - started, 5)
            self.assertEqual(header(restored, "X-Tally-Cluster")[-1], "b")

    def test_a_restored_copy_does_not_replace_a_cluster_that_works(self):
        election = [NO_LEADER, NO_LEADER, SUCCESS]
        for script in (election * 5, [problem("overloaded", 503)]):
            ours = self.node(*(step.of_cluster("a") for step in [SUCCESS, *script]))
            copy = self.node(WRONG_CLUSTER.of_cluster("b; restored from a"))
            client = self.client(ours, copy)
            for _ in range(6):
                outcome(client)
                self.sleep(3600)
            self.assertEqual(set(header(copy, "X-Tally-Cluster")), {"a"})

    def test_a_child_opens_its_own_connection(self):
        node = self.node(SUCCESS)
        client = self.client(node)
        outcome(client)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # about forking a process with threads
            child = os.fork()
        if child == 0:
            try:
                outcome(client)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        outcome(client)
        before, in_child, after = (request.port for request in node.requests)
        self.assertEqual(before, after)
        self.assertNotEqual(before, in_child)


class Delaying(list):
    """A list of requests that lets time pass whenever one arrives."""

    def __init__(self, delay):
        self.delay = delay

    def append(self, request):
        self.delay()
        super().append(request)


class Restored(list):
    """A list of requests that makes its node respond as cluster b, which was restored from cluster a."""

    def __init__(self, node):
        self.script = node.script = [None]

    def append(self, request):
        if request.headers["X-Tally-Cluster"] == "b":
            self.script[0] = SUCCESS.of_cluster("b; restored")
        else:
            self.script[0] = WRONG_CLUSTER.of_cluster("b; restored from a")
        super().append(request)


def events(cursor, *values):
    return Response(200, {"cursor": cursor, "events": [{"value": value} for value in values]})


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


class Configuration(ClientTest):
    def test_malformed_endpoints(self):
        for url in ("", [], "127.0.0.1:1", "ftp://a", "http://", "http://a:b", "http://a b", "http://a?b", "http://a,"):
            self.assertRaisesRegex(EndpointError, "as a URL", Client, url)
        with self.assertRaises(EndpointError) as raised:
            Client("http://me:secret@a")
        self.assertNotIn("secret", str(raised.exception))
        self.assertRaisesRegex(EndpointError, "CA certificates", Client, "https://a", ca_file=__file__)

    def test_a_server_that_is_no_node(self):
        self.assertRaisesRegex(EndpointError, "check the URL", self.client(self.node(Response(404, b"?"))).get, "g")

    def test_https_to_a_node_without_tls(self):
        client = self.client(self.node(SUCCESS).url.replace("http:", "https:"))
        self.assertRaisesRegex(EndpointError, "write its URL with http://", client.increase, "g", "k")

    def test_a_message_has_no_memory_address(self):
        for scheme in ("http:", "https:"):
            with self.assertRaisesRegex(Refused, "cannot connect") as raised:
                self.client(self.closed_port().replace("http:", scheme), timeout=1).get("g")
            self.assertNotIn(" at 0x", str(raised.exception))

    def test_a_path_is_a_prefix(self):
        node = self.node(SUCCESS)
        outcome(self.client(node.url + "/tally/"))
        self.assertEqual(node.requests[0].path, "/tally/v1/batch")

    def test_bad_arguments_send_nothing(self):
        node = self.node(SUCCESS)
        self.assertRaises(TypeError, self.client(node).increase, "g", None)
        self.assertRaises(ValueError, self.client(node).increase, "g", "k", idempotency_key="")
        self.assertRaisesRegex(ValueError, "newline", self.client(node, token="a\n").get, "g")
        for timeout in (0, None, "5", math.nan, math.inf):
            self.assertRaisesRegex(ValueError, "number of seconds", self.client, node, timeout=timeout)
        for value in (math.nan, math.inf, uuid.uuid4()):
            self.assertRaisesRegex(ValueError, "amounts as int", self.client(node).increase, "g", "k", value)
        self.assertEqual(node.requests, [])

    def test_each_attempt_asks_for_a_token(self):
        node = self.node(LOST, SUCCESS)
        self.assertEqual(outcome(self.client(node, token=mock.Mock(side_effect=["a", OSError, "b"]))), 1)
        self.assertEqual(header(node, "Authorization"), ["Bearer a", "Bearer b"])
        self.assertRaises(OSError, outcome, self.client(node, token=mock.Mock(side_effect=OSError)))

    def test_the_environment_is_read_only_on_request(self):
        node = self.node(SUCCESS)
        endpoints = f"{self.closed_port()}, 127.0.0.1:{node.server_port}"
        with mock.patch.dict(os.environ, TALLY_ENDPOINTS=endpoints, TALLY_TOKEN="a\n", TALLY_TOKEN_FILE=""):
            client = Client.from_environment()
            self.addCleanup(client.close)
            self.assertEqual([outcome(client), outcome(self.client(node))], [1, 1])
        self.assertEqual(header(node, "Authorization"), ["Bearer a", None])
        with mock.patch.dict(os.environ, clear=True):
            self.assertRaisesRegex(EndpointError, "TALLY_ENDPOINTS", Client.from_environment)

    def test_a_token_file_takes_precedence_as_in_the_command(self):
        node = self.node(SUCCESS)
        with tempfile.NamedTemporaryFile("w") as file:
            print("from-file", file=file, flush=True)
            with mock.patch.dict(os.environ, TALLY_ENDPOINTS=node.url, TALLY_TOKEN="a", TALLY_TOKEN_FILE=file.name):
                client = Client.from_environment()
        self.addCleanup(client.close)
        outcome(client)
        self.assertEqual(header(node, "Authorization"), ["Bearer from-file"])
