"""Works out what an attempt's response means, and whether a failed attempt may have been applied."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass

from ._errors import JSON, is_temporary

# The reasons of an SSLError when the server responds in plain text.
NO_TLS_REASONS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
# A field of each route's response, with its type. It tells a node's response from that of another web server.
TYPICAL_FIELDS = {
    "/v1/batch": ("results", list),
    "/v1/bulk": ("results", list),
    "/v1/query": ("results", list),
    "/v1/watch": ("events", list),
    "/v1/groups/-/holds": ("holds", list),
    "/v1/groups/-/timeline": ("stepMs", int),
}


@dataclass(slots=True)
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
    def response(self) -> JSON | None:
        """The body if the attempt has succeeded."""
        return None if self.failure else self.body

    @property
    def temporary(self) -> bool:
        """Whether an attempt at another time or on another node may succeed."""
        return self.body is None or is_temporary(self.status, self.body.get("code"))

    @property
    def unreachable(self) -> bool:
        """Whether connecting to the node has failed, for us or for a proxy."""
        return self.body is None and (self.definite or self.status >= 500)


def not_connected(url: str, reason: object, cause: BaseException | None) -> Attempt:
    """Returns the result of an attempt of which nothing was sent. cause is the error of the socket or of TLS."""
    lacks_tls = getattr(cause, "reason", "") in NO_TLS_REASONS
    bad_certificate = isinstance(cause, ValueError)
    hint = "; if the node does not use TLS, write its URL with http://" if lacks_tls else ""
    return Attempt(f"cannot connect to {url}: {reason}{hint}", definite=True, misconfigured=lacks_tls or bad_certificate)


def interpret(url: str, path: str, status: int, headers: Mapping[str, str], data: bytes) -> Attempt:
    body = parse_object(data)
    field, kind = TYPICAL_FIELDS[path.partition("?")[0]]
    if status == 200 and isinstance(body.get(field), kind):
        attempt = Attempt(body=body, status=status)
    elif status >= 400 and is_problem(body):
        attempt = refusal(url, status, body)
    elif b"HTTP request to an HTTPS server" in data:
        # A node sends this without headers. A proxy adds some, and may have tried another node first.
        failure = f"{url} uses TLS; write its URL with https://"
        attempt = Attempt(failure, status=status, definite=not headers, misconfigured=True)
    else:
        attempt = foreign_response(url, status)
    attempt.cluster, _, origin = headers.get("X-Tally-Cluster", "").partition(";")
    attempt.restored_from = origin.partition("restored from ")[2]
    if re.fullmatch("[0-9]{1,9}", headers.get("Retry-After", "")):
        attempt.retry_after = int(headers["Retry-After"])
    return attempt


def is_problem(body: object) -> bool:
    return isinstance(body, dict) and isinstance(body.get("code"), str) and isinstance(body.get("definite"), bool)


def refusal(url: str, status: int, problem: JSON) -> Attempt:
    failure = f"{url} responded with {problem['code']}: {problem.get('detail', '')}"
    return Attempt(failure, problem, status, problem["definite"])


def foreign_response(url: str, status: int) -> Attempt:
    failure = f"the response of {url} (status {status}) is not from a node; check the URL"
    return Attempt(failure, status=status, misconfigured=300 <= status < 500 and status not in (408, 429))


def parse_object(data: bytes) -> JSON:
    """Returns an empty object for anything that is not a JSON object."""
    try:
        value = json.loads(data)
    except (ValueError, RecursionError):
        return {}
    return value if isinstance(value, dict) else {}
