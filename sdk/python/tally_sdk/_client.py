"""The client's public calls. No name travels in a path, because libraries and proxies alter paths."""

import contextlib
import math
import os
import random
from collections.abc import Callable, Generator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode

from ._call import BACKOFF_MAX, Call, log
from ._cluster import Cluster
from ._encode import TTL, with_ttl_as_text
from ._errors import JSON, EndpointError, Refused
from ._node import Node
from ._stop import Stop, Stopped
from ._trust import Trust
from ._watch import Watch

if TYPE_CHECKING:  # type checkers include this module; Python has Self only since 3.11
    from typing_extensions import Self

# An attempt gets a third of the call's timeout, but at most this many seconds.
ATTEMPT_TIMEOUT_MAX = 5.0
# The range of a long poll's wait. It varies, so that watchers do not all return at once.
WAIT_MS = (5_000, 10_000)
# The most holds that a node returns in one response.
HOLDS_PAGE_MAX = 1000


class Client:
    """A client of one cluster. Threads can share it, and it keeps working after a fork.

    endpoints are the URLs of the nodes. token is a token, or a function that is called for each
    attempt. ca_file replaces the system's CA certificates. timeout limits each call with all its
    retries, in seconds. A with statement closes the client at its end.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        token: str | Callable[[], str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 15,
    ) -> None:
        urls = [url.strip() for url in endpoints.split(",")] if isinstance(endpoints, str) else endpoints
        if not urls:
            raise EndpointError("there are no endpoints; give each node as a URL, such as http://127.0.0.1:8101")
        if not isinstance(timeout, int | float) or not 0 < timeout < math.inf:
            raise ValueError(f"timeout is {timeout!r}; pass a number of seconds greater than 0")
        ca_path = None if ca_file is None else os.path.abspath(ca_file)  # a daemon may change its directory
        trust = Trust(ca_path)
        nodes = [Node(url, trust) for url in dict.fromkeys(urls)]
        self._cluster = Cluster(nodes, min(timeout / 3, ATTEMPT_TIMEOUT_MAX))
        self._token: Callable[[], str | None] = token if callable(token) else lambda: token
        self._timeout = timeout
        self._closed = False
        self._waiting_watches: set[Stop] = set()

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    @classmethod
    def from_environment(cls, *, timeout: float = 15) -> "Client":
        """Returns a client for TALLY_ENDPOINTS, with TALLY_CA_FILE, and TALLY_TOKEN_FILE or TALLY_TOKEN."""
        endpoints = os.environ.get("TALLY_ENDPOINTS")
        if not endpoints:
            raise EndpointError("TALLY_ENDPOINTS is not set; set it to the URLs of the nodes, separated by commas")
        token_file = os.environ.get("TALLY_TOKEN_FILE")
        token = Path(token_file).read_text("utf-8-sig") if token_file else os.environ.get("TALLY_TOKEN", "")
        ca_file = os.environ.get("TALLY_CA_FILE") or None
        scheme = "https://" if ca_file else "http://"  # for HOST:PORT, as in the tally command
        urls = [url if "://" in url else scheme + url for url in endpoints.replace(",", " ").split()]
        return cls(urls, token=token.strip(), ca_file=ca_file, timeout=timeout)

    def increase(
        self,
        group: str,
        key: str,
        value: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: TTL | None = None,
        ttl_if_none: TTL | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Adds value to a counter, and returns its new value. A missing counter starts at 0.

        If the new value would be below min or above max, it raises Refused with the code out_of_bounds.
        ttl sets the counter's expiry, and ttl_if_none does so only if the counter has none. Each is a
        timedelta, a datetime with a time zone, or a string of the HTTP API such as "24h".
        """
        options = {"min": min, "max": max, "ttl": ttl, "ttlIfNone": ttl_if_none}
        return self._write("increase", group, key, value, options, idempotency_key)

    def decrease(
        self,
        group: str,
        key: str,
        value: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        ttl: TTL | None = None,
        ttl_if_none: TTL | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Subtracts value from a counter, and returns its new value, which can be negative.

        min, max, ttl and ttl_if_none work as in increase.
        """
        options = {"min": min, "max": max, "ttl": ttl, "ttlIfNone": ttl_if_none}
        return self._write("decrease", group, key, value, options, idempotency_key)

    def set(
        self,
        group: str,
        key: str,
        value: int,
        *,
        ttl: TTL | None = None,
        ttl_if_none: TTL | None = None,
        idempotency_key: str | None = None,
    ) -> None:
        """Stores value in a counter. ttl and ttl_if_none work as in increase."""
        self._write("set", group, key, value, {"ttl": ttl, "ttlIfNone": ttl_if_none}, idempotency_key)

    def delete(self, group: str, key: str, *, idempotency_key: str | None = None) -> bool:
        """Deletes a counter, and returns whether it existed."""
        response = self.batch({"op": "delete", "group": group, "keys": [key]}, idempotency_key=idempotency_key)
        return bool(response["results"][0].get("deleted"))

    def get(self, group: str) -> dict[str, int]:
        """Returns the counters of a group by their keys."""
        result = self.query({"group": group})["results"][0]
        if "error" in result:
            raise Refused(result["error"])
        return dict(result["counters"])

    def batch(self, *operations: Mapping[str, Any], idempotency_key: str | None = None) -> JSON:
        """Applies all operations or none, and returns the response of POST /v1/batch."""
        return self._call().write({"operations": [with_ttl_as_text(o) for o in operations]}, idempotency_key)

    def query(self, *reads: Mapping[str, Any]) -> JSON:
        """Makes several reads at one revision, and returns the response of POST /v1/query."""
        return self._call().run("/v1/query", {"reads": reads})

    def holds(self, group: str, *, limit: int | None = None) -> list[JSON]:
        """Returns the open holds of a group, or the first limit of them, in the order of the HTTP API.

        Each is a dictionary with hold, key, value and expires. A long list needs several calls to the
        cluster, each with its own timeout, so a hold that begins or ends meanwhile can be missing.
        """
        if not isinstance(group, str):  # the URL would turn None into the group "None"
            raise TypeError(f"a group's ID must be a string, not {group!r}")
        holds: list[JSON] = []
        query: JSON = {"group": group}
        while True:
            query["limit"] = HOLDS_PAGE_MAX if limit is None else min(limit - len(holds), HOLDS_PAGE_MAX)
            page = self._call().run("/v1/groups/-/holds?" + urlencode(query, quote_via=quote), None)
            holds += page["holds"]
            if "next" not in page or len(holds) == limit:
                return holds
            query["cursor"] = page["next"]

    def watch(self, *groups: str, cursor: str | None = None) -> Generator[JSON, None, None]:
        """Yields the events of groups in order, and resumes on another node if one fails.

        Without a cursor, each group begins with a reset event that contains its counters. The last
        event of each response has the field cursor, from which a later watch can continue. Any
        thread can end the watch by calling close on it.
        """
        request: JSON = {"groups": [{"group": group} for group in groups]}
        if cursor is not None:
            request["cursor"] = cursor
        stop = Stop()
        return Watch(self._events(request, stop), stop)

    def close(self) -> None:
        """Closes the connections, and ends all watches. Other calls in progress continue."""
        self._closed = True
        for stop in self._waiting_watches.copy():
            stop.set()
        for node in self._cluster.nodes:
            node.close()

    def _check_open(self) -> None:
        if self._closed:
            raise RuntimeError("the client is closed; create a new one")

    def _call(self) -> Call:
        self._check_open()
        return Call(self._cluster, self._token, self._timeout, Stop())

    def _write(self, op: str, group: str, key: str, value: int, options: JSON, idempotency_key: str | None) -> int:
        if not isinstance(key, str):  # JSON would turn None into the key "null"
            raise TypeError(f"a counter's key must be a string, not {key!r}")
        given = {name: option for name, option in options.items() if option is not None}
        operation = {"op": op, "group": group, "counters": {key: value}, **given}
        response = self.batch(operation, idempotency_key=idempotency_key)
        return int(response["results"][0]["counters"][key])

    def _events(self, request: JSON, stop: Stop) -> Generator[JSON, None, None]:
        self._check_open()
        response = self._poll(request, stop, started=False)
        while response is not None:
            request["cursor"] = response["cursor"]
            if response["events"]:
                response["events"][-1]["cursor"] = response["cursor"]
            yield from response["events"]
            response = self._poll(request, stop, started=True)

    def _poll(self, request: JSON, stop: Stop, started: bool) -> JSON | None:
        """Returns the next response of a watch, or None after close. A started watch outlasts any outage."""
        self._waiting_watches.add(stop)
        try:
            with contextlib.suppress(Stopped):
                while not self._closed:
                    wait_ms = random.randint(*WAIT_MS) if started else 0
                    call = Call(self._cluster, self._token, self._timeout, stop)
                    try:
                        return call.run(f"/v1/watch?wait={wait_ms}ms", request, wait_ms / 1000)
                    except Refused as error:
                        if not started or not error.temporary:
                            raise
                        log.warning("a watch is interrupted, and keeps trying to resume: %s", error)
                        stop.sleep(max(error.problem.get("retryAfter", 0), BACKOFF_MAX))
            return None
        finally:
            self._waiting_watches.discard(stop)
