"""Sends one attempt to one node, and works out whether a failed attempt may have been applied."""

import contextlib
import json
import os
import re
from dataclasses import dataclass

import urllib3

from ._errors import JSON, EndpointError, is_temporary
from ._pool import NETWORK_ERRORS, IdleConnections, NotConnected, Pool, TLSPool
from ._stop import Stop, current_stop
from ._trust import Trust

# The reasons of an SSLError when the server responds in plain text.
NO_TLS_REASONS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
# The list in each route's response. It tells a node's response from that of another web server.
LIST_FIELDS = {"/v1/batch": "results", "/v1/query": "results", "/v1/watch": "events", "/v1/groups/-/holds": "holds"}


@dataclass
class Attempt:
    """The result of one request. body is the response or the error if a node sent it."""

    failure: str = ""  # for people; empty after a success
    body: JSON | None = None
    status: int = 0
    definite: bool = False  # the attempt has certainly changed nothing
    misconfigured: bool = False  # the URL or the certificate is wrong
    retry_after: int = 0  # seconds
    cluster: str = ""
    restored_from: str = ""  # the cluster that the request named, if this one was restored from it

    @property
    def temporary(self) -> bool:
        """Whether an attempt at another time or on another node may succeed."""
        return self.body is None or is_temporary(self.status, self.body.get("code"))

    @property
    def unreachable(self) -> bool:
        """Whether connecting to the node has failed, for us or for a proxy."""
        return self.body is None and (self.definite or self.status >= 500)


class Node:
    """One endpoint and its connections."""

    def __init__(self, url: str, trust: Trust) -> None:
        self.url = url
        self._address = parse_url(url)
        self._trust = trust
        self._pid, self._pool = os.getpid(), self._new_pool()

    def _new_pool(self) -> urllib3.HTTPConnectionPool:
        host, port = str(self._address.host), self._address.port
        if self._address.scheme == "https":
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
        url = (self._address.path or "").rstrip("/") + path
        limit = urllib3.Timeout(total=timeout)
        try:
            # OpenTelemetry's wrapper of urlopen needs the headers as a keyword argument.
            response = self._own_pool().urlopen(
                method, url, body=body, headers=headers, retries=False, redirect=False, timeout=limit
            )
        except NotConnected as error:
            lacks_tls = getattr(error.__cause__, "reason", "") in NO_TLS_REASONS
            bad_certificate = isinstance(error.__cause__, ValueError)
            hint = "; if the node does not use TLS, write its URL with http://" if lacks_tls else ""
            failure = f"cannot connect to {self.url}: {error}{hint}"
            return Attempt(failure, definite=True, misconfigured=lacks_tls or bad_certificate)
        except NETWORK_ERRORS as error:
            return Attempt(f"no response from {self.url}: {error}")
        return self._interpret(response, LIST_FIELDS[path.partition("?")[0]])

    def _interpret(self, response: "urllib3.BaseHTTPResponse", expected_field: str) -> Attempt:
        attempt = Attempt(status=response.status)
        attempt.cluster, _, origin = response.headers.get("X-Tally-Cluster", "").partition(";")
        attempt.restored_from = origin.partition("restored from ")[2]
        if re.fullmatch("[0-9]{1,9}", response.headers.get("Retry-After", "")):
            attempt.retry_after = int(response.headers["Retry-After"])
        body = parse_object(response.data)
        if response.status == 200 and isinstance(body.get(expected_field), list):
            attempt.body = body
        elif response.status >= 400 and isinstance(body.get("code"), str) and isinstance(body.get("definite"), bool):
            attempt.body, attempt.definite = body, body["definite"]
            attempt.failure = f"{self.url} responded with {body['code']}: {body.get('detail', '')}"
        elif b"HTTP request to an HTTPS server" in response.data:
            # A node sends this without headers. A proxy adds some, and may have tried another node first.
            attempt.definite, attempt.misconfigured = not response.headers, True
            attempt.failure = f"{self.url} uses TLS; write its URL with https://"
        else:
            attempt.misconfigured = 300 <= response.status < 500 and response.status not in (408, 429)
            attempt.failure = f"the response of {self.url} (status {response.status}) is not from a node; check the URL"
        return attempt


def parse_url(url: str) -> urllib3.util.Url:
    if "@" in url:  # the message must not repeat a password
        raise EndpointError("an endpoint contains a user name or a password; pass a token instead")
    with contextlib.suppress(ValueError):
        address = urllib3.util.parse_url(url)
        if address.scheme in ("http", "https") and address.host and not re.search(r"[\s,?#]", url):
            return address
    raise EndpointError(f"{url!r} is not an endpoint; give each node as a URL, such as http://127.0.0.1:8101")


def parse_object(data: bytes) -> JSON:
    """Returns an empty object for anything that is not a JSON object."""
    try:
        value = json.loads(data)
    except (ValueError, RecursionError):
        return {}
    return value if isinstance(value, dict) else {}
