"""Puts several calls into one request, and takes its response apart. It does no I/O."""

import itertools
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from json.encoder import encode_basestring_ascii
from typing import Any

from ._attempt import Attempt, foreign_response, is_problem, refusal
from ._call import Call
from ._errors import JSON

# The largest body of a call that shares a request. A larger call gains little, and would delay others.
CALL_BYTES_MAX = 8 << 10
# A shared request takes no further calls once it has this size. Nodes and proxies allow 1 MiB.
REQUEST_BYTES_MAX = 256 << 10
# The most parts of a query that shares a request.
QUERY_PARTS_MAX = 10


@dataclass(frozen=True, eq=False)
class Form:
    """A way to send calls."""

    calls_max: int  # in one request
    requests_max: int  # in flight with one token


WRITES = Form(calls_max=256, requests_max=16)  # in bulk requests
READS = Form(calls_max=100, requests_max=16)  # of one part each, in queries; a user's query can have 100 parts
QUERIES = Form(calls_max=READS.calls_max // QUERY_PARTS_MAX, requests_max=32)
ALONE = Form(calls_max=1, requests_max=256)
TIMELINES = Form(calls_max=1, requests_max=1000)  # which share a scan only if they reach the node together
POLLS = Form(calls_max=1, requests_max=sys.maxsize)  # of watches, which must not wait for each other


def distinct_reads(calls: Sequence[Call]) -> dict[bytes, int]:
    """Returns the bodies to send, each with the number of its results.

    Equal reads are sent once. They stay linearizable, because all of them began before the request is sent.
    """
    return {call.body or b"": call.parts for call in calls}


def join(form: Form, calls: Sequence[Call]) -> tuple[str, bytes]:
    """Returns the path and the body of a request for the calls."""
    if form is not WRITES:
        parts = [body.removeprefix(b'{"reads":[').removesuffix(b"]}") for body in distinct_reads(calls)]
        return "/v1/query", b'{"reads":[%b]}' % b",".join(parts)
    parts = [b'{"idempotencyKey":%b,%b' % (encode_basestring_ascii(c.key).encode(), (c.body or b"")[1:]) for c in calls]
    return "/v1/bulk", b'{"changes":[%b]}' % b",".join(parts)


def split(form: Form, url: str, response: JSON, calls: Sequence[Call]) -> list[JSON | Attempt | None]:
    """Returns, for each call, the response that it would have got alone, its failure, or None if it must go alone."""
    results = response["results"]
    reads = {} if form is WRITES else distinct_reads(calls)
    expected = len(calls) if form is WRITES else sum(reads.values())
    if len(results) != expected or not all(isinstance(result, dict) for result in results):
        return [foreign_response(url, 200)] * len(calls)
    if form is WRITES:
        return [write_outcome(url, result) for result in results]
    remaining = iter(results)
    by_body = {body: list(itertools.islice(remaining, parts)) for body, parts in reads.items()}
    own = copy_json if len(reads) < len(calls) else list  # callers may change their results
    return [{**response, "results": own(by_body[call.body or b""])} for call in calls]


def copy_json(value: Any) -> Any:
    """Does what copy.deepcopy does, in a fraction of its time."""
    if isinstance(value, dict):
        return {name: copy_json(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return [copy_json(inner) for inner in value]
    return value


def write_outcome(url: str, result: JSON) -> JSON | Attempt | None:
    if isinstance(result.get("results"), list):
        result.pop("replayed", None)  # alone, it would be a header
        return result
    problem: Any = result.get("error")
    retry_after = result.get("retryAfter", 0)
    if not (is_problem(problem) and isinstance(problem.get("status"), int) and isinstance(retry_after, int)):
        return foreign_response(url, 200)
    if problem["code"] == "overloaded" and problem["definite"] and not result.get("busy"):
        return None  # a bulk request refuses a write that would have to wait for its group
    attempt = refusal(url, problem["status"], problem)
    attempt.retry_after = retry_after
    return attempt


def is_unsupported(attempt: Attempt) -> bool:
    """Reports whether a shared request has come to a proxy or a node that does not pass it."""
    if attempt.body is None:
        return attempt.misconfigured and attempt.status != 0
    return attempt.body.get("code") in ("route_not_found", "method_not_allowed")
