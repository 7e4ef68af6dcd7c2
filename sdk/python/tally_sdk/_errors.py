"""The exceptions. Each passes its arguments to Exception, so that Celery can pickle it."""

from typing import Any

JSON = dict[str, Any]


class TallyError(Exception):
    """The base class of the client's exceptions."""


class Refused(TallyError):
    """The call has changed nothing, and never will.

    code is an error code of the HTTP API, or "unreachable" if no node responded. problem contains
    all fields of the error.
    """

    def __init__(self, problem: JSON) -> None:
        super().__init__(problem)
        self.code: str = problem["code"]
        self.problem = problem

    def __str__(self) -> str:
        return f"{self.code}: {self.problem.get('detail', 'nothing was changed')}"


class OutcomeUnknown(TallyError):
    """The write may have been applied, or may still be applied later.

    If code is "outcome_unknown", repeat the call with idempotency_key to find out. If code is
    "idempotency_key_expired", the cluster can no longer tell.
    """

    def __init__(self, code: str, idempotency_key: str, detail: str) -> None:
        super().__init__(code, idempotency_key, detail)
        self.code = code
        self.idempotency_key = idempotency_key

    def __str__(self) -> str:
        return f"{self.code}: {self.args[2]}"


class EndpointError(TallyError):
    """A URL or a certificate is wrong, so retrying does not help. The call has changed nothing."""
