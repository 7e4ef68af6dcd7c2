"""The client whose calls block their thread."""

import contextlib
import os
from collections.abc import Callable, Generator, Mapping, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from . import _clock
from ._api import (
    API,
    HoldPages,
    Polls,
    counter_value,
    group_counters,
    read_environment,
    was_deleted,
)
from ._attempt import Attempt
from ._call import Call
from ._encode import TTL, Keep, Moment
from ._errors import JSON
from ._node import Node
from ._stop import Stop, Stopped
from ._watch import Watch

if TYPE_CHECKING:  # type checkers include this module; Python has Self only since 3.11
    from typing_extensions import Self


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
        self._api = API(endpoints, token, ca_file, timeout)
        self._waiting_watches: set[Stop] = set()

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    @classmethod
    def from_environment(cls, *, timeout: float = 15) -> "Client":
        """Returns a client for TALLY_ENDPOINTS, with TALLY_CA_FILE, and TALLY_TOKEN_FILE or TALLY_TOKEN."""
        endpoints, token, ca_file = read_environment()
        return cls(endpoints, token=token, ca_file=ca_file, timeout=timeout)

    def increase(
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
        """Adds value to a counter, and returns its new value. A missing counter starts at 0.

        If the new value would be below min or above max, it raises Refused with the code out_of_bounds.
        With clamp, it stops at the bound instead. With existing, it refuses to create the counter.
        ttl sets the counter's expiry, and ttl_if_none does so only if the counter has none. Each is a
        timedelta, a datetime with a time zone, or a string of the HTTP API such as "24h".
        """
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
        return counter_value(self._run(call), key)

    def decrease(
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
        """Subtracts value from a counter, and returns its new value, which can be negative.

        The keyword arguments work as in increase.
        """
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
        return counter_value(self._run(call), key)

    def set(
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
        """Stores value in a counter, and returns the value that the counter then has.

        With keep="highest" or keep="lowest", it replaces only a worse value. The other keyword
        arguments work as in increase.
        """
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
        return counter_value(self._run(call), key)

    def delete(self, group: str, key: str, *, idempotency_key: str | None = None) -> bool:
        """Deletes a counter, and returns whether it existed."""
        return was_deleted(self._run(self._api.delete(group, key, idempotency_key)))

    def get(self, group: str) -> dict[str, int]:
        """Returns the counters of a group by their keys."""
        return group_counters(self.query({"group": group}))

    def batch(self, *operations: Mapping[str, Any], idempotency_key: str | None = None) -> JSON:
        """Applies all operations or none, and returns the response of POST /v1/batch."""
        return self._run(self._api.batch(operations, idempotency_key))

    def query(self, *reads: Mapping[str, Any]) -> JSON:
        """Makes several reads at one revision, and returns the response of POST /v1/query."""
        return self._run(self._api.query(reads))

    def holds(self, group: str, *, limit: int | None = None) -> list[JSON]:
        """Returns the open holds of a group, or the first limit of them, in the order of the HTTP API.

        Each is a dictionary with hold, key, value and expires. A long list needs several calls to the
        cluster, each with its own timeout, so a hold that begins or ends meanwhile can be missing.
        """
        pages = HoldPages(self._api, group, limit)
        while not pages.complete:
            pages.add(self._run(pages.next_call()))
        return pages.holds

    def timeline(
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
        """Returns the past of a group's counters, as the response of GET /v1/groups/{group}/timeline.

        since and until are each a datetime with a time zone, a timedelta before the cluster's time, or a
        string of the HTTP API such as "1h". The call can take 50 seconds longer than the client's timeout.
        """
        return self._run(self._api.timeline(group, since, until, step, keys, changes, types))

    def watch(self, *groups: str, cursor: str | None = None) -> Generator[JSON, None, None]:
        """Yields the events of groups in order, and resumes on another node if one fails.

        Without a cursor, each group begins with a reset event that contains its counters. The last
        event of each response has the field cursor, from which a later watch can continue. Any
        thread can end the watch by calling close on it.
        """
        stop = Stop()
        return Watch(self._events(Polls(self._api, groups, cursor), stop), stop)

    def close(self) -> None:
        """Closes the connections, and ends all watches. Other calls in progress continue."""
        self._api.closed = True
        for stop in self._waiting_watches.copy():
            stop.set()
        for node in self._api.cluster.nodes:
            node.close()

    def _run(self, call: Call, stop: Stop | None = None) -> JSON:
        stop = stop or Stop()
        self._api.cluster.close_stale_connections()
        while True:
            stop.check()
            node = call.node or self._api.cluster.choose()
            attempt = call.authorize() or self._send(call, node, stop)
            if attempt.response is not None:
                return attempt.response
            stop.sleep(call.retry(node, attempt))

    def _send(self, call: Call, node: Node, stop: Stop) -> Attempt:
        cluster, timeout, started = self._api.cluster, call.attempt_timeout(), _clock.now()
        attempt = node.send(call.path, call.body, cluster.headers(call.token, call.key, timeout), timeout, stop)
        return cluster.learn(node, attempt, started, call.wait)

    def _events(self, polls: Polls, stop: Stop) -> Generator[JSON, None, None]:
        while response := self._poll(polls, stop):
            yield from polls.advance(response)

    def _poll(self, polls: Polls, stop: Stop) -> JSON | None:
        """Returns the next response of a watch, or None after close."""
        self._waiting_watches.add(stop)
        try:
            with contextlib.suppress(Stopped):
                if not polls.ended:
                    return self._run(polls.next_call(), stop)
            return None
        finally:
            self._waiting_watches.discard(stop)
