"""Notices what ends around an AsyncClient: other tasks, its event loop, or its process in a fork."""

import asyncio
import os
import sys
import weakref
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any

# How long close waits for cancelled tasks, in seconds. It needs a limit, because such a task may itself
# be waiting for close. Python 3.10 does not tell which tasks are cancelled, so it briefly waits for all.
CLEANUP_TIME = 1.0 if sys.version_info >= (3, 11) else 0.1

_in_use: "weakref.WeakSet[object]" = weakref.WeakSet()
_inherited: list[object] = []
if sys.platform != "win32":
    os.register_at_fork(after_in_child=lambda: _inherited.extend(_in_use))


def keep_in_children(owner: object) -> None:
    """Keeps a forked child from collecting an object that owns connections.

    Their finalizers would remove them from the event loop's epoll instance, which both processes
    share, and the parent would never see their responses.
    """
    _in_use.add(owner)


def cancelled_tasks() -> "set[asyncio.Task[Any]]":
    """Returns the other tasks that have been cancelled, and have not ended yet."""
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    if sys.version_info >= (3, 11):
        return {task for task in tasks if task.cancelling()}
    return tasks


async def at_loop_end(finish: Callable[[], Awaitable[None]]) -> AsyncGenerator[None, None]:
    """Once started, this generator awaits finish when it is closed.

    asyncio has no hook for the end of a loop. But asyncio.run closes all generators after the last task
    has ended, and waits for them. A task of our own would block programs that wait for all tasks.
    """
    try:
        yield
    finally:
        await finish()
