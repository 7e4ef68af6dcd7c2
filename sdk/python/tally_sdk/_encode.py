"""Turns the arguments of a call into the JSON of the HTTP API."""

import json
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Literal

from ._errors import JSON

TTL = str | timedelta | datetime
Moment = str | timedelta | datetime  # a time, or how long ago it was
Keep = Literal["highest", "lowest"]
TTL_FIELDS = ("ttl", "ttlIfNone")
MILLISECOND = timedelta(milliseconds=1)
# isinstance recognizes a dict much faster than a Mapping.
MAPPINGS = (dict, Mapping)


def as_dict(value: object) -> dict[Any, Any]:
    if not isinstance(value, Mapping):
        raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")
    return dict(value)


ENCODER = json.JSONEncoder(allow_nan=False, default=as_dict, separators=(",", ":"))


def encode(content: JSON) -> bytes:
    try:
        return ENCODER.encode(content).encode()
    except (TypeError, ValueError) as error:
        raise ValueError(f"cannot encode the request: {error}; pass amounts as int, and IDs as str") from error


def with_ttl_as_text(operation: object) -> object:
    """Returns the operation, or a copy if it has a TTL. Anything else is left for the cluster to refuse."""
    if not isinstance(operation, MAPPINGS):
        return operation
    for name in TTL_FIELDS:
        if name in operation:
            operation = {**operation, name: ttl_text(operation[name])}
    return operation


def ttl_text(ttl: object) -> object:
    return time_text(ttl, "the TTL")


def time_text(value: object, what: str) -> object:
    """Returns a time or a duration as the HTTP API spells it. Anything else is left for the cluster to refuse."""
    if isinstance(value, timedelta):
        return f"{value // MILLISECOND}ms"
    if not isinstance(value, datetime):
        return value
    if value.utcoffset() is None:
        raise ValueError(f"{what} {value} has no time zone; pass a datetime with tzinfo, such as timezone.utc")
    return value.isoformat()
