"""Tests the client against scripted nodes. Time is virtual: it passes only while the client sleeps."""

import inspect
import math
import os
import pickle
import sys
import tempfile
import uuid
from datetime import datetime, timedelta, timezone
from types import MappingProxyType
from unittest import mock

from scripted import (
    EXPIRED,
    FORBIDDEN,
    HANG,
    LOST,
    NO_LEADER,
    OUT_OF_BOUNDS,
    PROXY,
    REUSED,
    SUCCESS,
    UNKNOWN,
    WRONG_CLUSTER,
    ClientTest,
    Response,
    header,
    in_child,
    outcome,
    problem,
)
from tally_sdk import (
    AsyncClient,
    Client,
    EndpointError,
    OutcomeUnknown,
    Refused,
    TallyError,
)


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
            ([LOST, problem("banned", 403, revision=7)], "Refused banned"),
            ([LOST, FORBIDDEN, SUCCESS], 1),
            ([LOST, FORBIDDEN], unknown),
            ([PROXY, NO_LEADER], unknown),
            ([UNKNOWN, problem("overloaded", 503, revision=7)], unknown),
            ([Response(307, b"", {"Location": "/elsewhere"})], unknown),
            ([LOST, EXPIRED], "OutcomeUnknown idempotency_key_expired"),
            ([LOST, REUSED], "OutcomeUnknown idempotency_key_reused"),
            ([NO_LEADER, REUSED], "OutcomeUnknown idempotency_key_reused"),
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
            (REUSED, "OutcomeUnknown idempotency_key_reused"),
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

    def test_an_exception_says_whether_its_cause_is_temporary(self) -> None:
        expired_token = problem("unauthenticated", 401)
        for script, want in [
            ([NO_LEADER], (Refused, True)),
            ([problem("rate_limited", 429)], (Refused, True)),
            ([LOST], (OutcomeUnknown, True)),
            ([LOST, expired_token, NO_LEADER], (OutcomeUnknown, True)),
            ([expired_token], (Refused, False)),
            ([OUT_OF_BOUNDS], (Refused, False)),
            ([LOST, expired_token], (OutcomeUnknown, False)),
            ([LOST, EXPIRED], (OutcomeUnknown, False)),
            ([Response(404, b"?")], (OutcomeUnknown, False)),
        ]:
            with self.assertRaises(TallyError) as raised:
                self.client(self.node(*script)).increase("g", "k")
            self.assertEqual((type(raised.exception), raised.exception.temporary), want, script)
        for endpoint, temporary in [(self.closed_port(), True), (self.node(Response(404, b"?")), False)]:
            with self.assertRaises(TallyError) as raised:
                self.client(endpoint).get("g")
            self.assertIs(raised.exception.temporary, temporary)

    def test_exceptions_survive_pickling(self):
        for script in ([OUT_OF_BOUNDS], [LOST], [LOST, FORBIDDEN]):
            with self.assertRaises((Refused, OutcomeUnknown)) as raised:
                self.client(self.node(*script)).increase("g", "k")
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

    def test_out_of_bounds_has_the_expiry(self):
        end = "2030-01-01T00:00:00.000Z"
        for response, want in [(problem("out_of_bounds", 409, revision=7, expires=end), end), (OUT_OF_BOUNDS, None)]:
            with self.assertRaises(Refused) as raised:
                self.client(self.node(response)).increase("g", "k", max=3)
            self.assertEqual(raised.exception.expires, want)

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
        in_child(lambda: outcome(client))
        outcome(client)
        before, child, after = (request.port for request in node.requests)
        self.assertEqual(before, after)
        self.assertNotEqual(before, child)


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


class Arguments(ClientTest):
    def setUp(self) -> None:
        super().setUp()
        self.server = self.node(SUCCESS)
        self.tally = self.client(self.server)

    def sent(self) -> list[dict]:
        return [operation for request in self.server.requests for operation in request.body["operations"]]

    def test_bounds_and_expiry(self) -> None:
        midnight = datetime(2030, 1, 2, tzinfo=timezone(timedelta(hours=8)))
        self.tally.increase("g", "k")
        self.tally.increase("g", "k", min=-1, max=0, ttl_if_none=timedelta(days=1, milliseconds=5))
        self.tally.decrease("g", "k", min=0, max=9, ttl=midnight)
        self.tally.decrease("g", "k", ttl_if_none="1h")
        self.tally.set("g", "k", 1, ttl="none")
        self.tally.set("g", "k", 1, ttl_if_none=midnight)
        want = [
            {"op": "increase"},
            {"op": "increase", "min": -1, "max": 0, "ttlIfNone": "86400005ms"},
            {"op": "decrease", "min": 0, "max": 9, "ttl": "2030-01-02T00:00:00+08:00"},
            {"op": "decrease", "ttlIfNone": "1h"},
            {"op": "set", "ttl": "none"},
            {"op": "set", "ttlIfNone": "2030-01-02T00:00:00+08:00"},
        ]
        self.assertEqual(self.sent(), [{"group": "g", "counters": {"k": 1}, **fields} for fields in want])

    def test_every_keyword_argument_is_sent(self) -> None:
        for method in self.tally.set, self.tally.increase, self.tally.decrease:
            for name, parameter in inspect.signature(method).parameters.items():
                if parameter.kind is parameter.KEYWORD_ONLY and name != "idempotency_key":
                    method("g", "k", 1, **{name: "given"})
                    first, *others = name.split("_")
                    field = first + "".join(word.title() for word in others)
                    self.assertEqual(self.sent()[-1], {"op": method.__name__, "group": "g", "counters": {"k": 1}, field: "given"})

    def test_a_batch_takes_any_mapping_and_leaves_it_unchanged(self) -> None:
        operation = {"op": "set", "counters": MappingProxyType({"ttl": 1}), "ttl": timedelta(seconds=2)}
        self.tally.batch(operation, MappingProxyType(operation))
        self.assertEqual(self.sent(), [{"op": "set", "counters": {"ttl": 1}, "ttl": "2000ms"}] * 2)
        self.assertEqual(operation["ttl"], timedelta(seconds=2))

    def test_a_time_needs_a_zone_and_is_only_a_ttl(self) -> None:
        aware = datetime(2030, 1, 2, tzinfo=timezone.utc)
        naive = aware.replace(tzinfo=None)
        self.assertRaisesRegex(ValueError, "no time zone", self.tally.increase, "g", "k", ttl=naive)
        self.assertRaisesRegex(ValueError, "no time zone", self.tally.batch, {"ttlIfNone": naive})
        self.assertRaisesRegex(ValueError, "IDs as str", self.tally.batch, {"op": "once", "id": aware})
        self.assertEqual(self.sent(), [])

    def test_a_with_statement_closes_the_client(self) -> None:
        with self.assertRaises(KeyError), self.tally as tally:
            self.assertEqual(tally.increase("g", "k"), 1)
            raise KeyError
        self.assertRaisesRegex(RuntimeError, "closed", self.tally.get, "g")
        self.assertRaisesRegex(RuntimeError, "closed", next, self.tally.watch("g"))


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

    def test_async_client_names_the_missing_extra(self) -> None:
        with mock.patch.dict(sys.modules, aiohttp=None):
            sys.modules.pop("tally_sdk._aiohttp", None)
            self.assertRaisesRegex(ImportError, r"tally-sdk\[asyncio\]", AsyncClient, "http://127.0.0.1:1")

    def test_a_path_is_a_prefix(self):
        node = self.node(SUCCESS)
        outcome(self.client(node.url + "/tally/"))
        self.assertEqual(node.requests[0].path, "/tally/v1/batch")

    def test_bad_arguments_send_nothing(self):
        node = self.node(SUCCESS)
        self.assertRaises(TypeError, self.client(node).increase, "g", None)
        self.assertRaises(ValueError, self.client(node).increase, "g", "k", idempotency_key="")
        self.assertRaisesRegex(TypeError, "plain function", self.client(node, token=lambda: b"a").get, "g")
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
