"""Retries one call until its outcome is known or its time is over.

As long as no attempt can have been applied, the first permanent error ends the call. After an
attempt that may have been applied, only the state machine's answer for the idempotency key ends it.
That answer has a revision. Any other error says nothing about the earlier attempt.
"""

import logging
import random
import re
from collections.abc import Callable

from . import _clock
from ._cluster import Cluster
from ._encode import encode
from ._errors import JSON, EndpointError, OutcomeUnknown, Refused, TallyError
from ._node import Attempt, Node
from ._stop import Stop

# The pause before a node is tried again, in seconds. It doubles with each round over all nodes.
BACKOFF_MIN = 0.05
BACKOFF_MAX = 1.0
# A call creates its first key, one after correcting a wrong clock, and one in case that came too late.
KEYS_MAX = 3
# The statuses with which a gateway rejects a request itself or its token, and not just its route.
GATEWAY_REFUSALS = (400, 401, 403)

log = logging.getLogger("tally_sdk")


class Call:
    def __init__(self, cluster: Cluster, token: Callable[[], str | None], timeout: float, stop: Stop) -> None:
        self._cluster = cluster
        self._token = token
        self._stop = stop
        self._deadline = _clock.now() + timeout
        self._key = ""  # empty for a read
        self._keys_created = 0
        self._uncertain = False  # an attempt with this key may have been applied
        self._failures = 0
        self._last_failures: dict[Node, Attempt] = {}
        self._last_refusal: JSON | None = None  # the latest temporary error from a node
        self._not_before = dict.fromkeys(cluster.nodes, 0.0)

    def write(self, content: JSON, key: str | None) -> JSON:
        if key is None:
            self._create_key()
        elif re.fullmatch("[!-~]+", key):
            self._key, self._uncertain = key, True  # an earlier call may have sent it
        else:
            raise ValueError("idempotency_key must consist of visible ASCII characters; pass that of OutcomeUnknown")
        return self.run("/v1/batch", content)

    def run(self, path: str, content: JSON | None, wait: float = 0) -> JSON:
        """Returns the response to a POST of content, or to a GET if content is None.

        wait is how many seconds the node may hold a poll of a running watch.
        """
        body = None if content is None else encode(content)
        self._cluster.close_stale_connections()
        self._deadline += wait
        node = self._cluster.choose()
        while True:
            attempt = self._attempt(node, path, body, wait)
            if attempt.body is not None and not attempt.failure:
                return attempt.body
            if wait and attempt.status and attempt.status not in GATEWAY_REFUSALS:
                attempt.misconfigured = False  # the watch has worked, so a gateway has only lost its route
            self._record(node, attempt)
            self._raise_if_final(attempt)
            log.info("an attempt has failed: %s", attempt.failure)
            self._back_off(node, attempt)
            node = self._await_node()

    def _create_key(self) -> None:
        self._key = self._cluster.new_key()
        self._keys_created += 1

    def _record(self, node: Node, attempt: Attempt) -> None:
        self._last_failures.pop(node, None)  # keeps them in the order of time
        self._last_failures[node] = attempt
        if attempt.body is not None and attempt.temporary:
            self._last_refusal = {**attempt.body, "retryAfter": attempt.retry_after}

    def _attempt(self, node: Node, path: str, body: bytes | None, wait: float) -> Attempt:
        self._stop.check()
        try:
            headers = self._headers()
        except Exception as error:
            if not self._uncertain and not wait:
                raise
            # The exception would end a running watch, or suggest that a write was never sent.
            return Attempt(f"cannot get a token: {error!r}", definite=True)
        timeout = max(min(self._cluster.attempt_timeout + wait, self._deadline - _clock.now()), 0.01)
        # A node without a leader must say so before we give up, or the outcome would be unknown.
        headers["X-Tally-Timeout"] = f"{int(timeout * 900)}ms"
        started = _clock.now()
        attempt = node.send(path, body, headers, timeout, self._stop)
        return self._cluster.learn(node, attempt, started, wait)

    def _headers(self) -> dict[str, str]:
        headers = {"Content-Type": "application/json"}
        if self._key:
            headers["Idempotency-Key"] = self._key
        token = self._token()
        if token:
            if not re.fullmatch("[ -~]+", token):
                raise ValueError("the token contains a newline or another character that is not allowed; remove it")
            headers["Authorization"] = f"Bearer {token}"
        return headers | self._cluster.headers()

    def _raise_if_final(self, attempt: Attempt) -> None:
        if self._key and not attempt.definite:
            self._uncertain = True
        elif attempt.body is None or attempt.temporary:
            if self._all_misconfigured() and not self._uncertain:
                raise EndpointError(self._reasons())
        elif attempt.body["code"] == "idempotency_key_expired":
            self._renew_key(attempt.body)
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
            raise OutcomeUnknown("idempotency_key_expired", self._key, detail)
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

    def _await_node(self) -> Node:
        now = _clock.now()
        # An attempt with hardly any time would only turn a definite error into an unknown outcome.
        last_start = self._deadline - self._cluster.attempt_timeout / 10
        worth_waiting = min(now + self._cluster.attempt_timeout, last_start)
        node = self._cluster.choose(busy=[node for node, at in self._not_before.items() if at > worth_waiting])
        start = max(now, self._not_before[node])
        if start > last_start:
            raise self._timed_out()
        self._stop.sleep(start - now)
        return node

    def _timed_out(self) -> TallyError:
        last = list(self._last_failures.values())[-1]
        if self._uncertain:
            detail = f"the write may have been applied; repeat it with idempotency_key={self._key!r}; {self._reasons()}"
            temporary = last.temporary and not self._all_misconfigured()
            return OutcomeUnknown("outcome_unknown", self._key, detail, temporary=temporary)
        unreachable = {"code": "unreachable", "status": 503, "detail": self._reasons(), "retryAfter": last.retry_after}
        return Refused(self._last_refusal or unreachable)  # a node's error says more than a failed connection
