"""The client's public calls. All names travel in bodies, because libraries and proxies alter paths."""

import math
import os
import random
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from ._call import BACKOFF_MAX, Call
from ._cluster import Cluster
from ._errors import JSON, EndpointError, Refused
from ._node import Node, check_ca_file

# An attempt gets a third of the call's timeout, but at most this many seconds.
ATTEMPT_TIMEOUT_MAX = 5.0
# The range of a long poll's wait. It varies, so that watchers do not all return at once.
WAIT_MS = (5_000, 10_000)


class Client:
    """A client of one cluster. Threads can share it, and it keeps working after a fork.

    endpoints are the URLs of the nodes. token is a token, or a function that is called for each
    attempt. ca_file replaces the system's CA certificates. timeout limits each call with all its
    retries, in seconds.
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
        if ca_path:
            check_ca_file(ca_path)
        nodes = [Node(url, ca_path) for url in dict.fromkeys(urls)]
        self._cluster = Cluster(nodes, min(timeout / 3, ATTEMPT_TIMEOUT_MAX))
        self._token: Callable[[], str | None] = token if callable(token) else lambda: token
        self._timeout = timeout
        self._closed = False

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

    def increase(self, group: str, key: str, value: int = 1, *, idempotency_key: str | None = None) -> int:
        """Adds value to a counter, and returns its new value. A missing counter starts at 0."""
        return self._write("increase", group, key, value, idempotency_key)

    def decrease(self, group: str, key: str, value: int = 1, *, idempotency_key: str | None = None) -> int:
        """Subtracts value from a counter, and returns its new value, which can be negative."""
        return self._write("decrease", group, key, value, idempotency_key)

    def set(self, group: str, key: str, value: int, *, idempotency_key: str | None = None) -> None:
        """Stores value in a counter."""
        self._write("set", group, key, value, idempotency_key)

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

    def batch(self, *operations: JSON, idempotency_key: str | None = None) -> JSON:
        """Applies all operations or none, and returns the response of POST /v1/batch."""
        return self._call().write({"operations": operations}, idempotency_key)

    def query(self, *reads: JSON) -> JSON:
        """Makes several reads at one revision, and returns the response of POST /v1/query."""
        return self._call().run("/v1/query", {"reads": reads})

    def watch(self, *groups: str, cursor: str | None = None) -> Iterator[JSON]:
        """Yields the events of groups in order, and resumes on another node if one fails.

        Without a cursor, each group begins with a reset event that contains its counters. The last
        event of each response has the field cursor, from which a later watch can continue.
        """
        request: JSON = {"groups": [{"group": group} for group in groups]}
        if cursor is not None:
            request["cursor"] = cursor
        response: JSON | None = self._call().run("/v1/watch?wait=0s", request)
        while response is not None:
            request["cursor"] = response["cursor"]
            if response["events"]:
                response["events"][-1]["cursor"] = response["cursor"]
            yield from response["events"]
            response = self._poll(request)

    def close(self) -> None:
        """Closes the connections. Watches end after their current request."""
        self._closed = True
        for node in self._cluster.nodes:
            node.close()

    def _call(self) -> Call:
        if self._closed:
            raise RuntimeError("the client is closed; create a new one")
        return Call(self._cluster, self._token, self._timeout)

    def _write(self, op: str, group: str, key: str, value: int, idempotency_key: str | None) -> int:
        if not isinstance(key, str):  # JSON would turn None into the key "null"
            raise TypeError(f"a counter's key must be a string, not {key!r}")
        response = self.batch({"op": op, "group": group, "counters": {key: value}}, idempotency_key=idempotency_key)
        return int(response["results"][0]["counters"][key])

    def _poll(self, request: JSON) -> JSON | None:
        """Returns the next response of a watch, however long an outage lasts, or None after close."""
        while not self._closed:
            wait_ms = random.randint(*WAIT_MS)
            call = Call(self._cluster, self._token, self._timeout)
            try:
                return call.run(f"/v1/watch?wait={wait_ms}ms", request, wait_ms / 1000)
            except Refused as error:
                if "retryAfter" not in error.problem:  # only a call that ran out of time has it
                    raise
                time.sleep(max(error.problem["retryAfter"], BACKOFF_MAX))
        return None
