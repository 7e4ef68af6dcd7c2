"""The client for asyncio."""

import os
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from ._api import (
    API,
    HoldPages,
    Polls,
    counter_value,
    group_counters,
    read_environment,
    was_deleted,
)
from ._dispatcher import Dispatcher, named_holds
from ._encode import TTL, Keep, Moment
from ._errors import JSON
from ._sharing import ALONE, POLLS, QUERIES, QUERY_PARTS_MAX, READS, TIMELINES, WRITES
from ._stop import Stopped

if TYPE_CHECKING:  # type checkers include this module; Python has Self only since 3.11
    from typing_extensions import Self


class AsyncClient:
    """A client of one cluster for asyncio, with the methods, arguments and errors of Client.

    It needs the extra tally-sdk[asyncio], and belongs to the event loop of its first call. Concurrent
    calls share requests. A write goes on if its caller is cancelled, and writes that name the same
    hold are sent in the order of their calls. Every write is applied, or raises an exception, or is
    logged with its idempotency key. An async with statement closes the client at its end.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        token: str | Callable[[], str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 15,
    ) -> None:
        try:
            from ._aiohttp import Connections
        except ModuleNotFoundError as error:
            raise ImportError("AsyncClient needs aiohttp; install tally-sdk[asyncio], or run pip install aiohttp") from error
        self._api = API(endpoints, token, ca_file, timeout)
        self._dispatcher = Dispatcher(self._api, Connections(self._api.trust))

    async def __aenter__(self) -> "Self":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    @classmethod
    def from_environment(cls, *, timeout: float = 15) -> "AsyncClient":
        """Works as Client.from_environment does."""
        endpoints, token, ca_file = read_environment()
        return cls(endpoints, token=token, ca_file=ca_file, timeout=timeout)

    async def increase(
        self,
        group: str,
        key: str,
        value: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        clamp: bool = False,
        ttl: TTL | None = None,
        ttl_if_none: TTL | None = None,
        existing: bool = False,
        idempotency_key: str | None = None,
    ) -> int:
        """Works as Client.increase does."""
        call = self._api.change(
            "increase",
            group,
            key,
            value,
            idempotency_key,
            min=min,
            max=max,
            clamp=clamp or None,
            ttl=ttl,
            ttlIfNone=ttl_if_none,
            existing=existing or None,
        )
        return counter_value(await self._dispatcher.run(call, WRITES), key)

    async def decrease(
        self,
        group: str,
        key: str,
        value: int = 1,
        *,
        min: int | None = None,
        max: int | None = None,
        clamp: bool = False,
        ttl: TTL | None = None,
        ttl_if_none: TTL | None = None,
        existing: bool = False,
        idempotency_key: str | None = None,
    ) -> int:
        """Works as Client.decrease does."""
        call = self._api.change(
            "decrease",
            group,
            key,
            value,
            idempotency_key,
            min=min,
            max=max,
            clamp=clamp or None,
            ttl=ttl,
            ttlIfNone=ttl_if_none,
            existing=existing or None,
        )
        return counter_value(await self._dispatcher.run(call, WRITES), key)

    async def set(
        self,
        group: str,
        key: str,
        value: int,
        *,
        ttl: TTL | None = None,
        ttl_if_none: TTL | None = None,
        existing: bool = False,
        keep: Keep | None = None,
        idempotency_key: str | None = None,
    ) -> int:
        """Works as Client.set does."""
        call = self._api.change(
            "set",
            group,
            key,
            value,
            idempotency_key,
            ttl=ttl,
            ttlIfNone=ttl_if_none,
            existing=existing or None,
            keep=keep,
        )
        return counter_value(await self._dispatcher.run(call, WRITES), key)

    async def delete(self, group: str, key: str, *, idempotency_key: str | None = None) -> bool:
        """Works as Client.delete does."""
        return was_deleted(await self._dispatcher.run(self._api.delete(group, key, idempotency_key), WRITES))

    async def get(self, group: str) -> dict[str, int]:
        """Works as Client.get does."""
        return group_counters(await self._dispatcher.run(self._api.query([{"group": group}]), READS))

    async def batch(self, *operations: Mapping[str, Any], idempotency_key: str | None = None) -> JSON:
        """Works as Client.batch does."""
        return await self._dispatcher.run(self._api.batch(operations, idempotency_key), WRITES, named_holds(operations))

    async def query(self, *reads: Mapping[str, Any]) -> JSON:
        """Works as Client.query does."""
        form = QUERIES if 0 < len(reads) <= QUERY_PARTS_MAX else ALONE
        return await self._dispatcher.run(self._api.query(reads), form)

    async def holds(self, group: str, *, limit: int | None = None) -> list[JSON]:
        """Works as Client.holds does."""
        pages = HoldPages(self._api, group, limit)
        while not pages.complete:
            pages.add(await self._dispatcher.run(pages.next_call(), ALONE))
        return pages.holds

    async def timeline(
        self,
        group: str,
        since: Moment,
        *,
        until: Moment | None = None,
        step: str | timedelta | None = None,
        keys: Sequence[str] | None = None,
        changes: int = 0,
        types: Sequence[str] | None = None,
    ) -> JSON:
        """Works as Client.timeline does."""
        return await self._dispatcher.run(self._api.timeline(group, since, until, step, keys, changes, types), TIMELINES)

    async def watch(self, *groups: str, cursor: str | None = None) -> AsyncGenerator[JSON, None]:
        """Yields the same events as Client.watch. To end it, leave the loop or cancel its task."""
        polls = Polls(self._api, groups, cursor)
        while not polls.ended:
            try:
                response = await self._dispatcher.run(polls.next_call(), POLLS)
            except Stopped:
                return
            for event in polls.advance(response):
                yield event

    async def close(self) -> None:
        """Ends all watches, waits for the other calls, including cancelled writes, and closes the connections.

        Before that, it gives tasks that have been cancelled up to a second for the writes in their finally blocks.
        """
        await self._dispatcher.close()
