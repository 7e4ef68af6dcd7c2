"""Retries one call until its outcome is known or its time is over.

As long as no attempt can have been applied, the first permanent error ends the call. After an
attempt that may have been applied, only the state machine's answer for the idempotency key ends it.
That answer has a revision. Any other error says nothing about the earlier attempt.
"""

import json
import logging
import random
import re
import time
from collections.abc import Callable

from ._cluster import Cluster
from ._errors import JSON, EndpointError, OutcomeUnknown, Refused, TallyError
from ._node import Attempt, Node

# The pause before a node is tried again, in seconds. It doubles with each round over all nodes.
BACKOFF_MIN = 0.05
BACKOFF_MAX = 1.0
# A call creates its first key, one after correcting a wrong clock, and one in case that came too late.
KEYS_MAX = 3

log = logging.getLogger("tally_sdk")


class Call:
    def __init__(self, cluster: Cluster, token: Callable[[], str | None], timeout: float) -> None:
        self._cluster = cluster
        self._token = token
        self._deadline = time.monotonic() + timeout
        self._key = ""  # empty for a read
        self._keys_created = 0
        self._uncertain = False  # an attempt with this key may have been applied
        self._failures = 0
        self._last_failures: dict[Node, Attempt] = {}
        self._not_before = dict.fromkeys(cluster.nodes, 0.0)

    def write(self, content: JSON, key: str | None) -> JSON:
        if key is None:
            self._create_key()
        elif re.fullmatch("[!-~]+", key):
            self._key, self._uncertain = key, True  # an earlier call may have sent it
        else:
            raise ValueError("idempotency_key must consist of visible ASCII characters; pass that of OutcomeUnknown")
        return self.run("/v1/batch", content)

    def run(self, path: str, content: JSON, wait: float = 0) -> JSON:
        """Returns the response. wait is how many seconds the node may hold a long poll."""
        try:
            body = json.dumps(content, allow_nan=False).encode()
        except (TypeError, ValueError) as error:
            raise ValueError(f"cannot encode the request: {error}; pass amounts as int, and IDs as str") from error
        self._deadline += wait
        node = self._cluster.choose()
        while True:
            attempt = self._attempt(node, path, body, wait)
            if attempt.body is not None and not attempt.failure:
                return attempt.body
            self._last_failures.pop(node, None)  # keeps them in the order of time
            self._last_failures[node] = attempt
            self._raise_if_final(attempt)
            log.info("an attempt has failed: %s", attempt.failure)
            self._back_off(node, attempt)
            node = self._await_node()

    def _create_key(self) -> None:
        self._key = self._cluster.new_key()
        self._keys_created += 1

    def _attempt(self, node: Node, path: str, body: bytes, wait: float) -> Attempt:
        try:
            headers = self._headers()
        except Exception as error:
            if not self._uncertain:
                raise
            # The caller would take this exception to mean that nothing was sent.
            return Attempt(f"cannot get a token: {error!r}", definite=True)
        timeout = max(min(self._cluster.attempt_timeout + wait, self._deadline - time.monotonic()), 0.01)
        # A node without a leader must say so before we give up, or the outcome would be unknown.
        headers["X-Tally-Timeout"] = f"{int(timeout * 900)}ms"
        return self._cluster.post(node, path, body, headers, timeout)

    def _headers(self) -> dict[str, str]:
        headers = {"Content-Type": "application/json"}
        if self._key:
            headers["Idempotency-Key"] = self._key
        token = self._token()
        if token:
            if not re.fullmatch("[ -~]+", token):
                raise ValueError("the token contains a newline or another character that is not allowed; remove it")
            headers["Authorization"] = f"Bearer {token}"
        return headers

    def _raise_if_final(self, attempt: Attempt) -> None:
        if self._key and not attempt.definite:
            self._uncertain = True
        elif attempt.body is None or attempt.temporary:
            misconfigured = [failure for failure in self._last_failures.values() if failure.misconfigured]
            if len(misconfigured) == len(self._cluster.nodes) and not self._uncertain:
                raise EndpointError("; ".join(failure.failure for failure in misconfigured))
        elif attempt.body["code"] == "idempotency_key_expired":
            self._renew_key(attempt.body)
        elif attempt.body.get("revision") or not self._uncertain:
            raise Refused(attempt.body)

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
            self._not_before[affected] = time.monotonic() + attempt.retry_after + backoff

    def _await_node(self) -> Node:
        node = self._cluster.choose()
        now = time.monotonic()
        start = max(now, self._not_before[node])
        # An attempt with hardly any time would only turn a definite error into an unknown outcome.
        if start + self._cluster.attempt_timeout / 10 > self._deadline:
            raise self._timed_out()
        time.sleep(start - now)
        return node

    def _timed_out(self) -> TallyError:
        failures = list(self._last_failures.values())
        reasons = "; ".join(failure.failure for failure in failures)
        if self._uncertain:
            detail = f"the write may have been applied; repeat it with idempotency_key={self._key!r}; {reasons}"
            return OutcomeUnknown("outcome_unknown", self._key, detail)
        for failure in reversed(failures):  # a node's error says more than a failed connection
            if failure.body is not None:
                return Refused({**failure.body, "retryAfter": failure.retry_after})
        return Refused({"code": "unreachable", "status": 503, "detail": reasons, "retryAfter": failures[-1].retry_after})
