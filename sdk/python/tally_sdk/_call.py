"""Decides how one call is retried until its outcome is known or its time is over. It does no I/O.

As long as no attempt can have been applied, the first permanent error ends the call. After an
attempt that may have been applied, only the state machine's answer for the idempotency key ends it.
That answer has a revision. Any other error says nothing about the earlier attempt.
"""

import logging
import random
import re
from collections.abc import Callable

from . import _clock
from ._attempt import Attempt
from ._cluster import Cluster
from ._errors import JSON, EndpointError, OutcomeUnknown, Refused, TallyError
from ._node import Node

# The pause before a node is tried again, in seconds. It doubles with each round over all nodes.
BACKOFF_MIN = 0.05
BACKOFF_MAX = 1.0
# A call creates its first key, one after correcting a wrong clock, and one in case that came too late.
KEYS_MAX = 3
# The statuses with which a gateway rejects a request itself or its token, and not just its route.
GATEWAY_REFUSALS = (400, 401, 403)

log = logging.getLogger("tally_sdk")


class Call:
    """A POST of body, or a GET if body is None. wait is how many seconds a node may hold a running watch's poll.

    extra is how many seconds longer than usual a node may work on the call.

    For each attempt, a client calls authorize and sends the request. If either fails, it calls
    retry, and pauses for as long as that says.
    """

    def __init__(
        self,
        cluster: Cluster,
        token: Callable[[], str],
        timeout: float,
        path: str,
        body: bytes | None,
        wait: float = 0,
        extra: float = 0,
    ) -> None:
        self.path = path
        self.body = body
        self.wait = wait
        self.parts = 1  # how many results it has in a shared response
        self.key = ""  # empty for a read
        self.token = ""  # of the next attempt
        self._cluster = cluster
        self._get_token = token
        self._timeout = timeout + extra
        self._extra = extra
        self._keys_created = 0
        self._uncertain = False  # an attempt with this key may have been applied
        self._start(_clock.now())

    def _start(self, now: float) -> None:
        self.node: Node | None = None  # of the next attempt; None leaves the choice to the cluster
        self.deadline = now + self._timeout + self.wait
        self._failures = 0
        self._last_failures: dict[Node, Attempt] = {}
        self._last_refusal: JSON | None = None  # the latest temporary error from a node
        self._not_before: dict[Node, float] = {}

    def make_write(self, key: str | None) -> None:
        """Gives the call an idempotency key, which is a new one if key is None."""
        if key is None:
            self._create_key()
        elif re.fullmatch("[!-~]+", key):
            self.key, self._uncertain = key, True  # an earlier call may have sent it
        else:
            raise ValueError("idempotency_key must consist of visible ASCII characters; pass that of OutcomeUnknown")

    def authorize(self) -> Attempt | None:
        """Gets the token for the next attempt, or returns the failure of that attempt."""
        try:
            self.token = self._get_token()
        except Exception as error:
            if not self._uncertain and not self.wait:
                raise
            # The exception would end a running watch, or suggest that a write was never sent.
            return Attempt(f"cannot get a token: {error!r}", definite=True)
        return None

    def attempt_timeout(self) -> float:
        return max(min(self._cluster.attempt_timeout + self.wait + self._extra, self.deadline - _clock.now()), 0.01)

    def retry(self, node: Node, attempt: Attempt) -> float:
        """Returns the seconds until the attempt after a failed one, or raises the call's final error."""
        if self.wait and attempt.status and attempt.status not in GATEWAY_REFUSALS:
            attempt.misconfigured = False  # the watch has worked, so a gateway has only lost its route
        self._record(node, attempt)
        self._raise_if_final(attempt)
        log.info("an attempt has failed: %s", attempt.failure)
        self._back_off(node, attempt)
        return self._choose_node()

    def _create_key(self) -> None:
        self.key = self._cluster.new_key()
        self._keys_created += 1

    def _record(self, node: Node, attempt: Attempt) -> None:
        self._last_failures.pop(node, None)  # keeps them in the order of time
        self._last_failures[node] = attempt
        if attempt.body is not None and attempt.temporary:
            self._last_refusal = {**attempt.body, "retryAfter": attempt.retry_after}

    def _raise_if_final(self, attempt: Attempt) -> None:
        if self.key and not attempt.definite:
            self._uncertain = True
        elif attempt.body is None or attempt.temporary:
            if self._all_misconfigured() and not self._uncertain:
                raise EndpointError(self._reasons())
        elif attempt.body["code"] == "idempotency_key_expired":
            self._renew_key(attempt.body)
        elif attempt.body["code"] == "idempotency_key_reused":
            # Nodes add the options of a rule to a request, so after a reload a retry can differ from its first attempt.
            # That attempt can be one that the client never saw, because proxies resend requests.
            detail = "the write may have been applied, and its key belongs to another request; read the counters first"
            raise OutcomeUnknown("idempotency_key_reused", self.key, detail)
        elif attempt.body.get("revision") or not self._uncertain:
            raise Refused(attempt.body)

    def _all_misconfigured(self) -> bool:
        return sum(failure.misconfigured for failure in self._last_failures.values()) == len(self._cluster.nodes)

    def _reasons(self) -> str:
        return "; ".join(failure.failure for failure in self._last_failures.values())

    def _renew_key(self, problem: JSON) -> None:
        if "serverTimeMs" in problem:
            self._cluster.set_clock(problem["serverTimeMs"])
        if self._uncertain:
            detail = "the write may have been applied, and its key has expired; read the counters before you write again"
            raise OutcomeUnknown("idempotency_key_expired", self.key, detail)
        if self._keys_created == KEYS_MAX:
            raise Refused(problem)
        self._create_key()

    def _back_off(self, node: Node, attempt: Attempt) -> None:
        rounds = min(self._failures // len(self._cluster.nodes), 10)
        self._failures += 1
        backoff = min(BACKOFF_MIN * 2**rounds, BACKOFF_MAX) * random.uniform(0.5, 1)
        # Every node would repeat a rate limit. Other errors are about this node.
        for affected in self._cluster.nodes if attempt.status == 429 else [node]:
            self._not_before[affected] = _clock.now() + attempt.retry_after + backoff

    def _choose_node(self) -> float:
        now = _clock.now()
        # An attempt with hardly any time would only turn a definite error into an unknown outcome.
        last_start = self.deadline - self._cluster.attempt_timeout / 10
        worth_waiting = min(now + self._cluster.attempt_timeout, last_start)
        self.node = self._cluster.choose(busy=[node for node, at in self._not_before.items() if at > worth_waiting])
        start = max(now, self._not_before.get(self.node, now))
        if start <= last_start:
            return start - now
        if not self.wait:
            raise self._timed_out()
        error = self._refused()  # a watch that has started outlasts any outage
        log.warning("a watch is interrupted, and keeps trying to resume: %s", error)
        pause: float = max(error.problem["retryAfter"], BACKOFF_MAX)
        self._start(now + pause)
        return pause

    def _timed_out(self) -> TallyError:
        if not self._uncertain:
            return self._refused()
        detail = f"the write may have been applied; repeat it with idempotency_key={self.key!r}; {self._reasons()}"
        temporary = self._last_failure().temporary and not self._all_misconfigured()
        return OutcomeUnknown("outcome_unknown", self.key, detail, temporary=temporary)

    def _refused(self) -> Refused:
        retry_after = self._last_failure().retry_after
        unreachable = {"code": "unreachable", "status": 503, "detail": self._reasons(), "retryAfter": retry_after}
        return Refused(self._last_refusal or unreachable)  # a node's error says more than a failed connection

    def _last_failure(self) -> Attempt:
        return next(reversed(self._last_failures.values()))
