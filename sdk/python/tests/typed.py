"""Uses the client as a typed program does. mypy checks this file, and nothing runs it."""

from collections.abc import Iterator
from contextlib import closing
from datetime import datetime, timedelta, timezone
from typing import Any, TypedDict

from tally_sdk import Client, TallyError


class Increase(TypedDict):
    op: str
    group: str
    counters: dict[str, int]


def write(url: str, operation: Increase) -> int:
    with Client(url) as tally:
        tally.batch(operation, {"op": "once", "group": "g", "id": "a", "ttl": timedelta(days=1)})
        tally.set("g", "k", 1, ttl=datetime.now(timezone.utc))
        return tally.increase("g", "k", min=0, max=9, ttl_if_none="24h")


def watch(tally: Client) -> Iterator[dict[str, Any]]:
    with closing(tally.watch("g")) as events:
        next(events)
    return tally.watch("g")


def first_hold(tally: Client) -> dict[str, Any]:
    return tally.holds("g", limit=1)[0]


def is_temporary(error: TallyError) -> bool:
    return error.temporary
