"""Keeps the promise of AsyncClient that a write is applied, or raised, or logged with its key."""

import os

from ._call import Call, log


class AcceptedWrites:
    """The writes that have neither succeeded, nor been reported to their caller or in the log."""

    def __init__(self) -> None:
        self._calls: dict[Call, None] = {}  # in the order in which they would have to be repeated

    def add(self, call: Call) -> None:
        self._calls[call] = None

    def discard(self, call: Call) -> None:
        self._calls.pop(call, None)

    def log_failure(self, call: Call, error: BaseException | None) -> None:
        self._log(call, f"a write has failed after its caller was cancelled: {error}")

    def log_rest(self, pid: int) -> None:
        """Logs all writes, unless this is a child of the process pid, which is still sending them."""
        if pid != os.getpid():
            return
        for call in list(self._calls):
            self._log(call, "the event loop has ended before a write, which may or may not have been applied")

    def _log(self, call: Call, event: str) -> None:
        if call in self._calls:
            self.discard(call)
            log.warning("%s; its idempotency key is %s, and the write was %.4000s", event, call.key, (call.body or b"").decode())
