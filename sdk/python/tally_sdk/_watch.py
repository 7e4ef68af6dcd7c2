"""The iterator that Client.watch returns."""

from collections.abc import Generator
from typing import Any

from ._errors import JSON
from ._stop import Stop


class Watch(Generator[JSON, None, None]):
    """A generator that any thread can close. Python's own refuse that while they wait for a value."""

    def __init__(self, events: Generator[JSON, None, None], stop: Stop) -> None:
        self._events = events
        self._stop = stop

    def send(self, value: None, /) -> JSON:
        if self._stop.is_set:
            raise StopIteration
        return self._events.send(value)

    def throw(self, *exception: Any) -> JSON:
        return self._events.throw(*exception)

    def close(self) -> None:
        self._stop.set()
