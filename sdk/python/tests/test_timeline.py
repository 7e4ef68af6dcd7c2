"""Tests how the client reads timelines."""

from datetime import datetime, timedelta, timezone
from urllib.parse import parse_qs, urlsplit

from scripted import LOST, SUCCESS, ClientTest, Response, problem
from tally_sdk import Refused

TIMELINE = Response(200, {"stepMs": 60000, "counters": {"n": {"start": 0, "peak": 2**65, "points": []}}})


class Timeline(ClientTest):
    def test_arguments_and_retries(self) -> None:
        node = self.node(LOST, SUCCESS, TIMELINE)
        since = datetime(2030, 1, 1, tzinfo=timezone(timedelta(hours=1)))
        timeline = self.client(node).timeline(
            "a/b&", since, until=timedelta(minutes=5), step="10s", keys=["n", "m", "n"], changes=3, types=("set", "delete")
        )
        self.assertEqual(timeline, TIMELINE.body)
        self.assertEqual(
            parse_qs(urlsplit(node.requests[2].path).query),
            {
                "group": ["a/b&"],
                "since": ["2030-01-01T00:00:00+01:00"],
                "until": ["300000ms"],
                "step": ["10s"],
                "key": ["n", "m"],
                "changes": ["3"],
                "type": ["set", "delete"],
            },
        )

    def test_the_node_has_time_for_its_scan(self) -> None:
        node = self.node(TIMELINE)
        self.client(node).timeline("g", "1h")
        self.assertGreaterEqual(int(node.requests[0].headers["X-Tally-Timeout"].removesuffix("ms")), 45_000)

    def test_errors(self) -> None:
        client = self.client(self.node(problem("position_too_old", 410, earliest="2030-01-01T00:00:00.000Z")))
        with self.assertRaises(Refused) as raised:
            client.timeline("g", "9d")
        self.assertEqual(raised.exception.problem["earliest"], "2030-01-01T00:00:00.000Z")
        self.assertRaises(TypeError, client.timeline, None, "1h")
        self.assertRaises(TypeError, client.timeline, "g", "1h", keys="viewers")
        self.assertRaises(TypeError, client.timeline, "g", "1h", types="set")
        self.assertRaisesRegex(ValueError, "no time zone", client.timeline, "g", datetime(2030, 1, 1))  # noqa: DTZ001
