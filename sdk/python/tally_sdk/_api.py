"""Turns the arguments of both clients into calls, and responses into results. It does no I/O.

No name travels in a path, because libraries and proxies alter paths.
"""

import math
import os
import random
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from ._call import Call
from ._cluster import Cluster
from ._encode import Moment, encode, time_text, with_ttl_as_text
from ._errors import JSON, EndpointError, Refused
from ._node import Node
from ._trust import Trust

# An attempt gets a third of the call's timeout, but at most this many seconds.
ATTEMPT_TIMEOUT_MAX = 5.0
# The range of a long poll's wait. It varies, so that watchers do not all return at once.
WAIT_MS = (5_000, 10_000)
# The most holds that a node returns in one response.
HOLDS_PAGE_MAX = 1000
# How many seconds a node may read its history for a timeline.
TIMELINE_TIMEOUT = 50


class API:
    """The settings of a client, and the calls that it can make."""

    def __init__(
        self,
        endpoints: str | Sequence[str],
        token: str | Callable[[], str] | None,
        ca_file: str | os.PathLike[str] | None,
        timeout: float,
    ) -> None:
        urls = [url.strip() for url in endpoints.split(",")] if isinstance(endpoints, str) else endpoints
        if not urls:
            raise EndpointError("there are no endpoints; give each node as a URL, such as http://127.0.0.1:8101")
        if not isinstance(timeout, int | float) or not 0 < timeout < math.inf:
            raise ValueError(f"timeout is {timeout!r}; pass a number of seconds greater than 0")
        ca_path = None if ca_file is None else os.path.abspath(ca_file)  # a daemon may change its directory
        self.trust = Trust(ca_path)
        nodes = [Node(url, self.trust) for url in dict.fromkeys(urls)]
        self.cluster = Cluster(nodes, min(timeout / 3, ATTEMPT_TIMEOUT_MAX))
        self.closed = False
        self._token = token
        self._checked_token = ""
        self._timeout = timeout

    def change(self, op: str, group: str, key: str, value: int, idempotency_key: str | None, **options: object) -> Call:
        """Returns a write of one counter. counter_value reads its response.

        The options have their names in the HTTP API. Those that are None are left out.
        """
        if not isinstance(key, str):  # JSON would turn None into the key "null"
            raise TypeError(f"a counter's key must be a string, not {key!r}")
        operation: JSON = {"op": op, "group": group, "counters": {key: value}}
        for name, option in options.items():
            if option is not None:
                operation[name] = option
        return self._write([with_ttl_as_text(operation)], idempotency_key)

    def delete(self, group: str, key: str, idempotency_key: str | None) -> Call:
        return self._write([{"op": "delete", "group": group, "keys": [key]}], idempotency_key)

    def batch(self, operations: Sequence[Mapping[str, Any]], idempotency_key: str | None) -> Call:
        return self._write([with_ttl_as_text(operation) for operation in operations], idempotency_key)

    def query(self, reads: Sequence[Mapping[str, Any]]) -> Call:
        call = self.call("/v1/query", {"reads": reads})
        call.parts = len(reads)
        return call

    def timeline(
        self,
        group: str,
        since: Moment,
        until: Moment | None,
        step: str | timedelta | None,
        keys: Sequence[str] | None,
        changes: int,
        types: Sequence[str] | None,
    ) -> Call:
        if not isinstance(group, str):  # the URL would turn None into the group "None"
            raise TypeError(f"a group's ID must be a string, not {group!r}")
        if keys is not None and (isinstance(keys, str) or not keys or not all(isinstance(key, str) for key in keys)):
            raise TypeError(f"keys is {keys!r}; pass a list of one or more strings, or leave it out")
        if types is not None and (isinstance(types, str) or not types):
            raise TypeError(f"types is {types!r}; pass a list such as ['set', 'delete'], or leave it out")
        query: JSON = {"group": group, "since": time_text(since, "since")}
        optional = {
            "until": time_text(until, "until"),
            "step": time_text(step, "step"),
            "key": keys and list(dict.fromkeys(keys)),
            "changes": changes or None,
            "type": types and list(types),
        }
        query.update((name, value) for name, value in optional.items() if value is not None)
        path = "/v1/groups/-/timeline?" + urlencode(query, doseq=True, quote_via=quote)
        return self.call(path, None, extra=TIMELINE_TIMEOUT)

    def call(self, path: str, content: JSON | None, wait: float = 0, extra: float = 0) -> Call:
        if self.closed and not wait:  # a watch that has started just ends
            raise RuntimeError("the client is closed; create a new one")
        body = None if content is None else encode(content)
        return Call(self.cluster, self._get_token, self._timeout, path, body, wait, extra)

    def _write(self, operations: list[object], idempotency_key: str | None) -> Call:
        call = self.call("/v1/batch", {"operations": operations})
        call.make_write(idempotency_key)
        return call

    def _get_token(self) -> str:
        token = (self._token() if callable(self._token) else self._token) or ""
        if token == self._checked_token:
            return token
        if not isinstance(token, str):
            raise TypeError(f"the token is a {type(token).__name__}; pass a str, or a plain function that returns one")
        if not (token.isascii() and token.isprintable()):
            raise ValueError("the token contains a newline or another character that is not allowed; remove it")
        self._checked_token = token
        return token


class HoldPages:
    """Collects the holds of a group, with one call for each page."""

    def __init__(self, api: API, group: str, limit: int | None) -> None:
        if not isinstance(group, str):  # the URL would turn None into the group "None"
            raise TypeError(f"a group's ID must be a string, not {group!r}")
        self.holds: list[JSON] = []
        self.complete = False
        self._api = api
        self._limit = limit
        self._query: JSON = {"group": group}

    def next_call(self) -> Call:
        missing = HOLDS_PAGE_MAX if self._limit is None else self._limit - len(self.holds)
        self._query["limit"] = min(missing, HOLDS_PAGE_MAX)
        return self._api.call("/v1/groups/-/holds?" + urlencode(self._query, quote_via=quote), None)

    def add(self, page: JSON) -> None:
        self.holds += page["holds"]
        self.complete = "next" not in page or len(self.holds) == self._limit
        self._query["cursor"] = page.get("next")


class Polls:
    """The long polls of one watch."""

    def __init__(self, api: API, groups: Sequence[str], cursor: str | None) -> None:
        self._api = api
        self._started = False
        self._request: JSON = {"groups": [{"group": group} for group in groups]}
        if cursor is not None:
            self._request["cursor"] = cursor

    @property
    def ended(self) -> bool:
        return self._started and self._api.closed

    def next_call(self) -> Call:
        wait_ms = random.randint(*WAIT_MS) if self._started else 0
        return self._api.call(f"/v1/watch?wait={wait_ms}ms", self._request, wait_ms / 1000)

    def advance(self, response: JSON) -> list[JSON]:
        """Moves the cursor past a response, and returns its events."""
        self._started = True
        self._request["cursor"] = response["cursor"]
        events: list[JSON] = response["events"]
        if events:
            events[-1]["cursor"] = response["cursor"]
        return events


def counter_value(response: JSON, key: str) -> int:
    return int(response["results"][0]["counters"][key])


def was_deleted(response: JSON) -> bool:
    return bool(response["results"][0].get("deleted"))


def group_counters(response: JSON) -> dict[str, int]:
    result = response["results"][0]
    if "error" in result:
        raise Refused(result["error"])
    return dict(result["counters"])


def read_environment() -> tuple[list[str], str, str | None]:
    """Returns the endpoints, the token and the CA file."""
    endpoints = os.environ.get("TALLY_ENDPOINTS")
    if not endpoints:
        raise EndpointError("TALLY_ENDPOINTS is not set; set it to the URLs of the nodes, separated by commas")
    token_file = os.environ.get("TALLY_TOKEN_FILE")
    token = Path(token_file).read_text("utf-8-sig") if token_file else os.environ.get("TALLY_TOKEN", "")
    ca_file = os.environ.get("TALLY_CA_FILE") or None
    scheme = "https://" if ca_file else "http://"  # for HOST:PORT, as in the tally command
    urls = [url if "://" in url else scheme + url for url in endpoints.replace(",", " ").split()]
    return urls, token.strip(), ca_file
