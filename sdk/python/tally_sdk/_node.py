"""One endpoint, and how Client sends an attempt to it with urllib3."""

import contextlib
import os
import re

import urllib3

from ._attempt import Attempt, interpret, not_connected
from ._errors import EndpointError
from ._pool import NETWORK_ERRORS, IdleConnections, NotConnected, Pool, TLSPool
from ._stop import Stop, current_stop
from ._trust import Trust


class Node:
    """One endpoint and its connections."""

    def __init__(self, url: str, trust: Trust) -> None:
        self.url = url
        self.address = parse_url(url)
        self._trust = trust
        self._pid, self._pool = os.getpid(), self._new_pool()

    def _new_pool(self) -> urllib3.HTTPConnectionPool:
        host, port = str(self.address.host), self.address.port
        if self.address.scheme == "https":
            # In Debian's urllib3, ca_certs defaults to the system's CAs, which each connection would add to ours.
            return TLSPool(host, port or 443, cert_reqs="CERT_REQUIRED", ca_certs=None, trust=self._trust)
        return Pool(host, port or 80)

    def close(self) -> None:
        """Closes the idle connections. Calls in progress can still retry, with the new pool."""
        pool, self._pool = self._pool, self._new_pool()
        pool.close()

    def close_stale(self) -> None:
        idle: object = self._own_pool().pool
        if isinstance(idle, IdleConnections):  # a closed pool has none
            idle.close_stale()

    def _own_pool(self) -> urllib3.HTTPConnectionPool:
        if self._pid != os.getpid():  # on a shared connection, we could read the parent's response
            self._pool = self._new_pool()
            self._pid = os.getpid()
        return self._pool

    def send(self, path: str, body: bytes | None, headers: dict[str, str], timeout: float, stop: Stop) -> Attempt:
        previous = current_stop.set(stop)
        try:
            attempt = self._send(path, body, headers, timeout)
        except Exception:
            stop.check()  # an interrupted TLS socket can raise errors of any kind
            raise
        finally:
            current_stop.reset(previous)
            stop.detach()
        stop.check()
        return attempt

    def _send(self, path: str, body: bytes | None, headers: dict[str, str], timeout: float) -> Attempt:
        method = "GET" if body is None else "POST"
        url = (self.address.path or "").rstrip("/") + path
        limit = urllib3.Timeout(total=timeout)
        try:
            # OpenTelemetry's wrapper of urlopen needs the headers as a keyword argument.
            response = self._own_pool().urlopen(
                method, url, body=body, headers=headers, retries=False, redirect=False, timeout=limit
            )
        except NotConnected as error:
            return not_connected(self.url, error, error.__cause__)
        except NETWORK_ERRORS as error:
            return Attempt(f"no response from {self.url}: {error}")
        return interpret(self.url, path, response.status, response.headers, response.data)


def parse_url(url: str) -> urllib3.util.Url:
    if "@" in url:  # the message must not repeat a password
        raise EndpointError("an endpoint contains a user name or a password; pass a token instead")
    with contextlib.suppress(ValueError):
        address = urllib3.util.parse_url(url)
        if address.scheme in ("http", "https") and address.host and not re.search(r"[\s,?#]", url):
            return address
    raise EndpointError(f"{url!r} is not an endpoint; give each node as a URL, such as http://127.0.0.1:8101")
