"""What all calls of a client know about the cluster: its ID, its clock, and which node to use.

There are no locks, because a lock can stay locked after a fork. If two threads update a field at
once, either value will do.
"""

import math
import os
import time
from collections.abc import Container

from . import _clock
from ._attempt import Attempt
from ._node import Node

# How long a node that has kept a call waiting is avoided, in seconds.
AVOID_SLOW_NODE = 60
# How long our cluster must be down before one that was restored from it takes its place, in seconds.
FOLLOW_RESTORE_AFTER = 5
# How often calls look for idle connections to close, in seconds.
SWEEP_INTERVAL = 1
# Turns a random hexadecimal digit into the one that holds a UUID's variant.
VARIANT_DIGITS = dict(zip("0123456789abcdef", "89ab" * 4, strict=True))


class Cluster:
    def __init__(self, nodes: list[Node], attempt_timeout: float) -> None:
        self.nodes = nodes
        self.attempt_timeout = attempt_timeout
        self._id = ""
        self._foreign: dict[Node, str] = {}  # the nodes that last responded from another cluster
        self._failed_at = dict.fromkeys(nodes, -math.inf)
        self._slow_until = dict.fromkeys(nodes, -math.inf)
        self._unreachable_at = dict.fromkeys(nodes, -math.inf)
        self._swept_at = -math.inf
        self._failing_since = math.inf  # no attempt has succeeded or been slow since then
        self._down_since = math.inf  # our cluster has served no attempt since this failure
        self._clock_offset_ms = 0

    def choose(self, busy: Container[Node] = ()) -> Node:
        """Returns the node whose last failure is oldest, so calls stay with a node while it works.

        A slow node costs a whole attempt. It is only tried once the others have failed for that long,
        or have all turned out to be down. busy are the nodes that have told this call to wait long.
        """
        now = _clock.now()
        slow = {node for node in self.nodes if now < self._slow_until[node]}
        others_down = all(self._unreachable_at[node] >= self._failing_since for node in self.nodes if node not in slow)
        avoid_slow = now < self._failing_since + self.attempt_timeout and not others_down
        return min(self.nodes, key=lambda node: (avoid_slow and node in slow, node in busy, self._failed_at[node]))

    def headers(self, token: str, key: str, timeout: float) -> dict[str, str]:
        """Returns the headers of a request for which the client waits timeout seconds."""
        # A node without a leader must say so before we give up, or the outcome would be unknown.
        headers = {"Content-Type": "application/json", "X-Tally-Timeout": f"{int(timeout * 900)}ms"}
        if key:
            headers["Idempotency-Key"] = key
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if self._id and len(self.nodes) > 1:  # keeps the request in our cluster
            headers["X-Tally-Cluster"] = self._id
        return headers

    def learn(self, node: Node, attempt: Attempt, started: float, wait: float) -> Attempt:
        """Records an attempt that the node was allowed to hold for wait seconds, and returns its result."""
        if len(self.nodes) > 1:  # with one endpoint, there is no other cluster to prefer
            attempt = self._check_cluster(node, attempt)
        now = _clock.now()
        overloaded = attempt.body is not None and attempt.body.get("code") == "overloaded"
        is_up = not attempt.temporary or attempt.status == 429 or overloaded
        self._down_since = math.inf if is_up else min(self._down_since, now)
        if not attempt.temporary:
            self._failing_since = math.inf
            self._slow_until[node] = -math.inf
            # A request that was already in progress does not outweigh a failure. Otherwise its reads
            # would keep a busy client on a node that fails every write.
            if started > self._failed_at[node]:
                self._failed_at[node] = -math.inf
            return attempt
        self._failed_at[node] = now
        self._failing_since = min(self._failing_since, now)
        if attempt.unreachable:
            self._unreachable_at[node] = now
        if now - started > wait + self.attempt_timeout / 2:
            self._slow_until[node] = now + AVOID_SLOW_NODE
            self._failing_since = now
        return attempt

    def close_stale_connections(self) -> None:
        """Covers all nodes, because calls do not return to a node that has restarted."""
        if _clock.now() < self._swept_at + SWEEP_INTERVAL:
            return
        self._swept_at = _clock.now()
        for node in self.nodes:
            node.close_stale()

    def _check_cluster(self, node: Node, attempt: Attempt) -> Attempt:
        if attempt.status < 500 and not self._id:
            self._id = attempt.cluster
        if not self._id or attempt.cluster in ("", self._id):
            self._foreign.pop(node, None)
            return attempt
        detail = f"{node.url} belongs to cluster {attempt.cluster}, not to {self._id}; list the nodes of one cluster"
        self._foreign[node] = attempt.cluster
        if self._is_replaced(attempt):
            self._id, self._down_since = attempt.cluster, math.inf
        # The other cluster may have applied the request, for example if a proxy dropped our header.
        problem = {"code": "wrong_cluster", "status": 421, "detail": detail}
        return Attempt(detail, problem, status=421, definite=attempt.definite)

    def _is_replaced(self, attempt: Attempt) -> bool:
        """Reports whether the other cluster that has responded to attempt has taken the place of ours."""
        others = [node for node in self.nodes if self._foreign.get(node) != attempt.cluster]
        if attempt.restored_from != self._id:
            return not others
        # After a restore, the endpoints of lost machines never respond. But an election is no loss.
        return all(self._failed_at[node] >= self._down_since + FOLLOW_RESTORE_AFTER for node in others)

    def set_clock(self, server_time_ms: int) -> None:
        self._clock_offset_ms = server_time_ms - time.time_ns() // 10**6

    def new_key(self) -> str:
        """Returns a UUIDv7 (RFC 9562, section 5.7) with the cluster's time, as far as it is known."""
        # The module uuid would take a third of the CPU time of a write in a bulk request.
        ms = (time.time_ns() // 10**6 + self._clock_offset_ms).to_bytes(6, "big").hex()
        noise = os.urandom(10).hex()
        return f"{ms[:8]}-{ms[8:]}-7{noise[:3]}-{VARIANT_DIGITS[noise[3]]}{noise[4:7]}-{noise[8:]}"
