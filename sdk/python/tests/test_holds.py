"""Tests how the client lists holds."""

from scripted import FORBIDDEN, LOST, PROXY, SUCCESS, ClientTest, Response
from tally_sdk import Refused


def page(holds: range, **more: str) -> Response:
    return Response(200, {"holds": list(holds), **more})


class Holds(ClientTest):
    def test_all_pages_are_read(self) -> None:
        node = self.node(page(range(2), next="a+"), LOST, SUCCESS, page(range(2, 3)))
        self.assertEqual(self.client(node).holds("a/b c&"), [0, 1, 2])
        first = "/v1/groups/-/holds?group=a/b%20c%26&limit=1000"
        paths = [request.path.replace("%2F", "/") for request in node.requests]  # as aiohttp writes it
        self.assertEqual(paths, [first, *[first + "&cursor=a%2B"] * 3])

    def test_no_more_than_the_limit_is_requested(self) -> None:
        node = self.node(page(range(1000), next="a"), page(range(1000, 1001), next="b"))
        self.assertEqual(self.client(node).holds("g", limit=1001), list(range(1001)))
        self.assertEqual([request.path.partition("&")[2] for request in node.requests], ["limit=1000", "limit=1&cursor=a"])

    def test_errors(self) -> None:
        self.assertRaisesRegex(Refused, "forbidden", self.client(self.node(FORBIDDEN)).holds, "g")
        self.assertRaisesRegex(Refused, "unreachable", self.client(self.node(LOST)).holds, "g")
        self.assertRaises(TypeError, self.client(self.closed_port()).holds, None)

    def test_a_node_that_has_failed_is_avoided(self) -> None:
        failed = self.node(PROXY)
        client = self.client(failed, self.node(page(range(1))))
        self.assertEqual([client.holds("g") for _ in range(3)], [[0]] * 3)
        self.assertEqual(len(failed.requests), 1)
