"""Meters an API and writes its invoices, without a client library: docs/using/recipes-usage.md.

Start a cluster with scripts/cluster.sh up. If it needs a token, put one with the role service
into TALLY_TOKEN. Then:

    python3 examples/quota.py                 # enter one command on each line
    python3 examples/quota.py --watch acme    # print the calls of one customer

The commands, with a MONTH such as 2030-01:

    reserve CUSTOMER MONTH CALL_ID TOKENS     # before a call, which starts in that month
    bill CUSTOMER MONTH CALL_ID TOKENS MODEL  # after it; the model is small or large
    close CUSTOMER MONTH
    invoice CUSTOMER MONTH
    call CUSTOMER [CALL_ID]                   # a simpler quota: 1,000 calls a day

Every batch is safe to repeat. So a request can be sent again after any failure, to any node, and a
command can be entered again after this program has crashed.
"""

import argparse
import http.client
import itertools
import json
import os
import random
import re
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from collections import Counter
from collections.abc import Iterator
from typing import Any

JSON = dict[str, Any]

QUOTA = 10_000  # tokens in a month
PRICES = {"small": 2, "large": 15}  # of a token, in micros: millionths of a dollar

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

    def batch(self, *operations: JSON) -> None:
        """Applies operations that are safe to repeat. already_applied is a success."""
        self._send("/v1/batch", {"operations": operations})

    def query(self, *reads: JSON) -> list[JSON]:
        """Makes several reads at one revision."""
        results: list[JSON] = self._send("/v1/query", {"reads": reads})["results"]
        for result in results:
            if "error" in result:
                raise Refused(result["error"]["code"], result["error"]["detail"])
        return results

    def _send(self, path: str, content: JSON, seconds: float = 60) -> JSON:
        body = json.dumps(content).encode()
        uncertain = False  # whether an attempt may have been applied
        deadline = time.monotonic() + seconds
        while True:
            reply = self._attempt(path, 10, body)
            code = reply.get("code")
            if code is None or code == "already_applied":
                return reply
            uncertain = uncertain or not reply["definite"]
            # An error with a revision is the answer of the current state. Others say nothing about earlier attempts.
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


def reserve(tally: Tally, customer: str, month: str, call_id: str, tokens: int) -> str:
    """Reserves a part of the quota for ten minutes. Repeating it renews the reservation."""
    if tokens < 1:
        raise ValueError("a reservation needs at least one token")
    quota = group_of("tokens", customer, month)
    try:
        tally.batch(
            {"op": "require", "group": quota, "user": call_id, "counters": {"billed": 0}},
            {"op": "increase", "group": quota, "counters": {"used": tokens}, "max": QUOTA,
             "hold": call_id, "ttl": "10m"},
        )
    except Refused as error:
        if error.args[0] == "condition_failed":
            return "already billed"
        if error.args[0] == "out_of_bounds":
            return "over quota"
        raise
    return "reserved"


def bill(tally: Tally, customer: str, month: str, call_id: str, tokens: int, model: str) -> None:
    """Replaces the reservation by the real amount, and adds that to the first open invoice."""
    if tokens < 0 or model not in PRICES:
        raise ValueError(f"a bill needs at least 0 tokens, and one of the models {list(PRICES)}")
    quota = group_of("tokens", customer, month)
    line = {"tokens": tokens, "micros": tokens * PRICES[model]}
    settle: list[JSON] = [
        {"op": "once", "group": group_of("usage", customer, month), "id": call_id, "ttl": "168h"},
        {"op": "release", "group": quota, "hold": call_id},
        {"op": "increase", "group": quota, "counters": {"used": tokens, "billed": 0},
         "ttlIfNone": "2400h"},
        {"op": "contribute", "group": quota, "user": call_id, "counters": {"billed": 1},
         "ttl": "168h"},
    ]
    while True:
        usage = group_of("usage", customer, month)
        try:
            tally.batch(
                *settle,
                {"op": "require", "group": usage, "counters": {"closed": 0}},
                # Creates the counter, so that closing needs no memory.
                {"op": "set", "group": usage, "counters": {"closed": 0}, "keep": "highest"},
                {"op": "increase-contribution", "group": usage, "user": model, "counters": line},
            )
            return
        except Refused as error:
            if error.args[0] != "condition_failed":
                raise
        month = next_month(month)


def close(tally: Tally, customer: str, month: str) -> JSON:
    """Closes a month, and returns its final invoice."""
    usage = group_of("usage", customer, month)
    tally.batch({"op": "set", "group": usage, "counters": {"closed": 1}})
    return invoice(tally, customer, month)


def invoice(tally: Tally, customer: str, month: str) -> JSON:
    usage = group_of("usage", customer, month)
    reads = [{"group": usage, "contributors": key, "limit": 1000} for key in ("micros", "tokens")]
    group, *units = tally.query({"group": usage}, *reads)
    counters = group["counters"]
    # The recipe of Tally 0.13.0 had counters for each model, such as large:micros.
    lines = Counter({key: value for key, value in counters.items() if ":" in key})
    total = counters.get("micros", 0) + sum(lines[key] for key in lines if key.endswith(":micros"))
    for unit in units:
        lines.update({f"{e['user']}:{unit['key']}": e["value"] for e in unit["entries"]})
    return {"closed": counters.get("closed") == 1, "micros": total, "lines": lines}


def group_of(kind: str, customer: str, month: str) -> str:
    if not re.fullmatch(r"[0-9]{4}-(0[1-9]|1[0-2])", month):
        raise ValueError(f"{month} is not a month such as 2030-01")
    return f"{kind}:{customer}:{month}"


def next_month(month: str) -> str:
    year, number = map(int, month.split("-"))
    return f"{year + number // 12:04}-{number % 12 + 1:02}"


def meter(tally: Tally, customer: str, call_id: str) -> str:
    """Counts a call if the quota allows it. A call that was counted before stays allowed."""
    count = {"op": "increase", "group": customer, "counters": {"calls": 1}, "max": 1000, "ttlIfNone": "24h"}
    try:
        tally.batch({"op": "once", "group": customer, "id": call_id, "ttl": "72h"}, count)
    except Refused as error:
        return "refused" if error.args[0] == "out_of_bounds" else f"error: {error}"
    except OutcomeUnknown:
        return f"unknown: enter call {customer} {call_id} again"
    return "allowed"


def run(tally: Tally, line: str) -> str:
    match line.split():
        case ["reserve", customer, month, call_id, tokens]:
            return reserve(tally, customer, month, call_id, int(tokens))
        case ["bill", customer, month, call_id, tokens, model]:
            bill(tally, customer, month, call_id, int(tokens), model)
            return "billed"
        case ["close", customer, month]:
            return json.dumps(close(tally, customer, month))
        case ["invoice", customer, month]:
            return json.dumps(invoice(tally, customer, month))
        case ["call", customer, *words]:
            return meter(tally, customer, " ".join(words) or str(uuid.uuid4()))
    raise ValueError("unknown command, or wrong number of arguments; see --help")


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
        try:
            print(run(tally, line), flush=True)
        except (Refused, ValueError) as error:
            print(f"error: {error}", flush=True)
        except OutcomeUnknown:
            print("error: the outcome is unknown; enter the command again", flush=True)


if __name__ == "__main__":
    main()
