"""The exceptions. Each passes its arguments to Exception, so that Celery can pickle it."""

from typing import Any

JSON = dict[str, Any]


def is_temporary(status: object, code: object) -> bool:
    """Reports whether a request that got this error may succeed later, or on another node."""
    return status == 429 or (isinstance(status, int) and status >= 500) or code == "wrong_cluster"


class TallyError(Exception):
    """The base class of the client's exceptions.

    temporary is True if the cause can go away by itself, as an outage or a rate limit does. It does
    not say whether a write was applied, or whether it is safe to repeat.
    """

    def __init__(self, *args: object) -> None:
        super().__init__(*args)
        self.temporary = False


class Refused(TallyError):
    """The call has changed nothing, and never will.

    code is an error code of the HTTP API, or "unreachable" if no node responded. problem contains
    all fields of the error. After out_of_bounds, expires is the time at which the counter expires, or None.
    """

    def __init__(self, problem: JSON) -> None:
        super().__init__(problem)
        self.code: str = problem["code"]
        self.problem = problem
        self.expires: str | None = problem.get("expires")
        self.temporary = is_temporary(problem.get("status", 0), self.code)

    def __str__(self) -> str:
        return f"{self.code}: {self.problem.get('detail', 'nothing was changed')}"


class OutcomeUnknown(TallyError):
    """The write may have been applied, or may still be applied later.

    If code is "outcome_unknown", repeat the call with idempotency_key to find out. If code is
    "idempotency_key_expired" or "idempotency_key_reused", the cluster can no longer tell.
    """

    def __init__(self, code: str, idempotency_key: str, detail: str, *, temporary: bool = True) -> None:
        super().__init__(code, idempotency_key, detail)
        self.code = code
        self.idempotency_key = idempotency_key
        self.temporary = temporary and code not in ("idempotency_key_expired", "idempotency_key_reused")

    def __str__(self) -> str:
        return f"{self.code}: {self.args[2]}"


class EndpointError(TallyError):
    """A URL or a certificate is wrong, so retrying does not help. The call has changed nothing."""
