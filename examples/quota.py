"""Allows each customer 1,000 calls a day, and counts each call once, without a client library.

Start a cluster with scripts/cluster.sh up. If it needs a token, put one with the role service
into TALLY_TOKEN. Then:

    python3 examples/quota.py                 # enter a line for each call: CUSTOMER CALL_ID
    python3 examples/quota.py --watch acme    # print the calls of one customer

The operation once remembers the ID of a call (docs/using/once.md). So a request can be sent again
after any failure, to any node, and a line can be entered again after this program has crashed.
"""

import argparse
import http.client
import itertools
import json
import os
import random
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections.abc import Iterator
from typing import Any

JSON = dict[str, Any]

TEMPORARY = {
    "no_leader", "not_leader", "overloaded", "shutting_down", "too_many_watchers", "ranking_not_ready",
    "disk_full", "outcome_unknown", "internal", "rate_limited",
}


class Refused(Exception):
    """The request changed nothing. args[0] is the code of the error."""


class OutcomeUnknown(Exception):
    """The change may or may not have been made. Repeat it with the same ID."""


class Tally:
    def __init__(self, nodes: list[str], token: str = "") -> None:
        self.nodes = itertools.cycle(nodes)
        self.node = next(self.nodes)
        self.headers = {"Content-Type": "application/json"}
        if token:
            self.headers["Authorization"] = f"Bearer {token}"

    def change_once(self, change_id: str, operation: JSON, seconds: float = 60) -> None:
        """Applies the operation, unless its group has seen the ID within three days."""
        once = {"op": "once", "group": operation["group"], "id": change_id, "ttl": "72h"}
        body = json.dumps({"operations": [once, operation]}).encode()
        uncertain = False  # whether an attempt may have been applied
        deadline = time.monotonic() + seconds
        while True:
            reply = self._attempt("/v1/batch", 10, body)
            code = reply.get("code")
            if code is None or code == "already_applied":
                return
            uncertain = uncertain or not reply["definite"]
            # An error with a revision says that the ID was still unknown. Others say nothing about earlier attempts.
            if "revision" in reply or not (uncertain or code in TEMPORARY):
                raise Refused(code, reply.get("detail"))
            if time.monotonic() > deadline:
                raise (OutcomeUnknown if uncertain else Refused)(code)
            self._pause(reply)

    def watch(self, group: str) -> Iterator[JSON]:
        """Yields the state of a group, and then each change once, whichever node fails."""
        query = {"group": group, "wait": "10s"}
        while True:
            reply = self._attempt("/v1/watch?" + urllib.parse.urlencode(query), 25)
            if "code" not in reply:
                yield from reply["events"]
                query["cursor"] = reply["cursor"]
            elif reply["code"] in TEMPORARY:
                self._pause(reply)
            else:
                raise Refused(reply["code"], reply.get("detail"))

    def _attempt(self, path: str, timeout: float, body: bytes | None = None) -> JSON:
        """Returns the reply. An error has the fields code and definite."""
        request = urllib.request.Request(self.node + path, body, self.headers)
        try:
            try:
                with urllib.request.urlopen(request, timeout=timeout) as response:
                    reply = json.load(response)
                if isinstance(reply, dict) and ("results" in reply or "events" in reply):
                    return reply
            except urllib.error.HTTPError as refusal:
                error = json.load(refusal)
                if isinstance(error, dict) and "definite" in error:  # otherwise it comes from a proxy
                    return {**error, "wait": int(refusal.headers.get("Retry-After", 0))}
        except (OSError, ValueError, http.client.HTTPException) as failure:
            if isinstance(getattr(failure, "reason", None), ConnectionRefusedError):
                return {"code": "shutting_down", "definite": True}  # nothing was sent
        return {"code": "outcome_unknown", "definite": False}

    def _pause(self, error: JSON) -> None:
        time.sleep(random.uniform(0.05, 0.25) + (error["wait"] if error["code"] == "rate_limited" else 0))
        self.node = next(self.nodes)


def meter(tally: Tally, customer: str, call_id: str) -> str:
    """Counts a call if the quota allows it. A call that was counted before stays allowed."""
    count = {"op": "increase", "group": customer, "counters": {"calls": 1}, "max": 1000, "ttlIfNone": "24h"}
    try:
        tally.change_once(call_id, count)
    except Refused as error:
        return "refused" if error.args[0] == "out_of_bounds" else f"error: {error}"
    except OutcomeUnknown:
        return f"unknown: enter {customer} {call_id} again"
    return "allowed"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--watch", metavar="CUSTOMER", help="print the calls of this customer")
    local = [f"http://127.0.0.1:{port}" for port in (8101, 8102, 8103)]
    parser.add_argument("nodes", nargs="*", default=local, help="URLs of the nodes (default: a local cluster)")
    arguments = parser.parse_args()
    nodes = [node.rstrip("/") for node in arguments.nodes]
    if not all(node.startswith(("http://", "https://")) for node in nodes):
        parser.error("give each node as a URL, such as http://127.0.0.1:8101")
    tally = Tally(nodes, os.environ.get("TALLY_TOKEN", "").strip())
    if arguments.watch:
        for event in tally.watch(arguments.watch):
            print(event["counters"].get("calls", 0) if event["type"] == "reset" else event.get("value", 0), flush=True)
    for line in sys.stdin:
        customer, _, call_id = line.strip().partition(" ")
        print(meter(tally, customer, call_id.strip() or str(uuid.uuid4())), flush=True)


if __name__ == "__main__":
    main()
