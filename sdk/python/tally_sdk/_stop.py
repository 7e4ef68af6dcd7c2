"""Lets one thread end the call of another. It has no lock, so signal handlers can use it too."""

import contextlib
import os
import socket
from contextvars import ContextVar

from . import _clock

# How often a waiting thread checks whether it should stop, in seconds.
CHECK_INTERVAL = 0.25


class Stopped(Exception):
    """The call was ended on purpose, which says nothing about its node."""


class Stop:
    def __init__(self) -> None:
        self.is_set = False
        self._attached: tuple[int, socket.socket] | None = None  # with the ID of its process

    def set(self) -> None:
        self.is_set = True
        attached = self._attached
        if attached and attached[0] == os.getpid():  # a child must not break its parent's connection
            with contextlib.suppress(OSError):  # it may be closed already
                attached[1].shutdown(socket.SHUT_RDWR)

    def check(self) -> None:
        if self.is_set:
            raise Stopped

    def attach(self, sock: socket.socket) -> None:
        """Names the socket on which the call is about to block, so that set can wake the call."""
        self._attached = os.getpid(), sock
        if self.is_set:
            self.set()

    def detach(self) -> None:
        self._attached = None

    def sleep(self, seconds: float) -> None:
        while seconds > 0:
            self.check()
            _clock.sleep(min(seconds, CHECK_INTERVAL))
            seconds -= CHECK_INTERVAL


# The Stop of the request that this thread is sending. urllib3 passes no such value to a connection.
current_stop: ContextVar[Stop] = ContextVar("tally_sdk.current_stop")
