"""Uses the client as a typed program does. mypy checks this file, and nothing runs it."""

from collections.abc import Iterator
from contextlib import aclosing, closing
from datetime import datetime, timedelta, timezone
from typing import Any, TypedDict

from tally_sdk import AsyncClient, Client, TallyError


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


async def write_async(url: str, operation: Increase) -> int:
    async with AsyncClient(url) as tally:
        await tally.batch(operation, {"op": "once", "group": "g", "id": "a", "ttl": timedelta(days=1)})
        return await tally.increase("g", "k", min=0, max=9, ttl_if_none="24h")


async def watch_async(tally: AsyncClient) -> dict[str, Any]:
    async with aclosing(tally.watch("g")) as events:
        return await anext(events)


async def mistakes(tally: Client, async_tally: AsyncClient) -> int:
    """With --strict, mypy also fails if it does not find one of these."""
    tally.increase("g", "k", "1")  # type: ignore[arg-type]
    await async_tally.increase("g", "k", "1")  # type: ignore[arg-type]
    await async_tally.decrease("g", "k", minimum=0)  # type: ignore[call-arg]
    return async_tally.increase("g", "k")  # type: ignore[return-value]


def is_temporary(error: TallyError) -> bool:
    return error.temporary
