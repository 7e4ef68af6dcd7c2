"""Connects to a host name that may have several addresses, of which some may drop packets."""

import os
import selectors
import socket
from collections.abc import Sequence
from typing import Any

from urllib3.util import connection

from . import _clock
from ._stop import CHECK_INTERVAL, Stop

# How long an address has before the next one is tried as well, in seconds (RFC 8305, section 5).
HEAD_START_MAX = 0.25


def is_connect_replaced() -> bool:
    """Reports whether the program has replaced urllib3's function, as recipes for DNS and firewalls do.

    Mocks such as HTTPretty replace the socket class instead, with one that can only block.
    """
    is_mocked = not hasattr(socket.socket, "setblocking")
    return is_mocked or getattr(connection.create_connection, "__globals__", None) is not vars(connection)


def dial(host: str, port: int, timeout: float, options: Sequence[Any], stop: Stop) -> socket.socket:
    """Returns the first connection that succeeds. urllib3 would spend all the time on one address."""
    addresses = socket.getaddrinfo(host.strip("[]"), port, connection.allowed_gai_family(), socket.SOCK_STREAM)
    failure = OSError(f"{host} has no address")
    head_start = min(HEAD_START_MAX, timeout / 2 / max(len(addresses), 1))
    untried = list(reversed(addresses))
    deadline = _clock.now() + timeout
    with selectors.DefaultSelector() as pending:
        try:
            while untried or pending.get_map():
                stop.check()
                try:
                    if untried:
                        pending.register(start_connecting(untried.pop(), options), selectors.EVENT_WRITE)
                    wait = min(head_start if untried else CHECK_INTERVAL, deadline - _clock.now())
                    for key, _ in pending.select(wait):
                        return finish_connecting(pending.unregister(key.fileobj).fileobj, timeout)
                except OSError as error:
                    failure = error
                    continue
                if _clock.now() >= deadline:
                    raise TimeoutError("timed out")
            raise failure
        finally:
            losers: list[Any] = [key.fileobj for key in pending.get_map().values()]
            for sock in losers:
                sock.close()


def start_connecting(address: tuple[Any, ...], options: Sequence[Any]) -> socket.socket:
    family, kind, protocol, _, target = address
    sock = socket.socket(family, kind, protocol)
    try:
        for option in options:
            sock.setsockopt(*option)
        sock.setblocking(False)
        sock.connect(target)
    except BlockingIOError:
        pass
    except BaseException:
        sock.close()
        raise
    return sock


def finish_connecting(ready: Any, timeout: float) -> socket.socket:
    sock: socket.socket = ready
    code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    if code:
        sock.close()
        raise OSError(code, os.strerror(code))
    sock.settimeout(timeout)
    return sock
