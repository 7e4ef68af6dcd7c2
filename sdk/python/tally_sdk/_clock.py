"""The clock for timeouts.

A program's tests may freeze or move time.monotonic, as freezegun does, while sockets and sleeps
keep using real time. A deadline on that clock would never arrive, so we read the system's directly.
"""

import functools
import sys
import time

if sys.platform == "win32":
    now = functools.partial(time.monotonic)  # freezegun replaces only direct references
else:
    now = functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC)


def sleep(seconds: float) -> None:
    time.sleep(seconds)
