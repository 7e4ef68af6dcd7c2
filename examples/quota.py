"""Meters an API and writes its invoices: docs/using/recipes.md#usage-and-invoices.

Install the client with pip install ./sdk/python, and start a cluster with scripts/cluster.sh up.
If the cluster needs a token, put one with the role service into TALLY_TOKEN. Then:

    python3 examples/quota.py                 # enter one command on each line
    python3 examples/quota.py --watch acme    # print the calls of one customer

The commands, with a MONTH such as 2030-01:

    bill CUSTOMER MONTH CALL_ID TOKENS MODEL  # the month in which the call started; small or large
    close CUSTOMER MONTH
    invoice CUSTOMER MONTH
    call CUSTOMER [CALL_ID]                   # a quota of 1,000 calls a day

Every batch is safe to repeat, so you can enter a command again if its outcome is unknown, or if
this program has crashed.
"""

import argparse
import json
import os
import re
import sys
import uuid
from typing import Any

from tally_sdk import Client, EndpointError, OutcomeUnknown, Refused

JSON = dict[str, Any]

PRICES = {"small": 2, "large": 15}  # of a token, in micros: millionths of a dollar


def bill(tally: Client, customer: str, month: str, call_id: str, tokens: int, model: str) -> None:
    """Adds a call to the first open invoice, unless it was billed before."""
    if tokens < 0 or model not in PRICES:
        raise ValueError(f"a bill needs at least 0 tokens, and one of the models {list(PRICES)}")
    line = {"tokens": tokens, "micros": tokens * PRICES[model]}
    once = {"op": "once", "group": group_of(customer, month), "id": call_id, "ttl": "168h"}
    while True:
        usage = group_of(customer, month)
        try:
            tally.batch(
                once,
                # Opens a new month, but never one that was closed.
                {"op": "set", "group": usage, "counters": {"open": 1}, "keep": "lowest"},
                {"op": "require", "group": usage, "counters": {"open": 1}},
                {"op": "increase-contribution", "group": usage, "user": model, "counters": line},
            )
            return
        except Refused as error:
            if error.code == "already_applied":
                return
            if error.code != "condition_failed":
                raise
        month = next_month(month)


def close(tally: Client, customer: str, month: str) -> JSON:
    """Closes a month, and returns its final invoice."""
    usage = group_of(customer, month)
    tally.batch({"op": "set", "group": usage, "counters": {"open": 0}})
    return invoice(tally, customer, month)


def invoice(tally: Client, customer: str, month: str) -> JSON:
    usage = group_of(customer, month)
    reads = [{"group": usage, "contributors": key, "limit": 1000} for key in ("micros", "tokens")]
    results = tally.query({"group": usage}, *reads)["results"]
    for result in results:
        if "error" in result:
            raise Refused(result["error"])
    group, *units = results
    counters = group["counters"]
    lines = {f"{e['user']}:{unit['key']}": e["value"] for unit in units for e in unit["entries"]}
    return {"closed": counters.get("open") == 0, "micros": counters.get("micros", 0), "lines": lines}


def group_of(customer: str, month: str) -> str:
    if not re.fullmatch(r"[0-9]{4}-(0[1-9]|1[0-2])", month):
        raise ValueError(f"{month} is not a month such as 2030-01")
    return f"usage:{customer}:{month}"


def next_month(month: str) -> str:
    year, number = map(int, month.split("-"))
    return f"{year + number // 12:04}-{number % 12 + 1:02}"


def meter(tally: Client, customer: str, call_id: str) -> str:
    """Counts a call if the quota allows it. A call that was counted before stays allowed."""
    count = {"op": "increase", "group": customer, "counters": {"calls": 1}, "max": 1000, "ttlIfNone": "24h"}
    try:
        tally.batch({"op": "once", "group": customer, "id": call_id, "ttl": "72h"}, count)
    except Refused as error:
        if error.code == "out_of_bounds":
            return "refused"
        if error.code != "already_applied":
            raise
    except OutcomeUnknown:
        return f"unknown: enter call {customer} {call_id} again"
    return "allowed"


def run(tally: Client, line: str) -> str:
    match line.split():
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
    try:
        tally = Client(arguments.nodes, token=os.environ.get("TALLY_TOKEN", "").strip(), timeout=60)
    except EndpointError as error:
        parser.error(str(error))
    if arguments.watch:
        for event in tally.watch(arguments.watch):
            print(event["counters"].get("calls", 0) if event["type"] == "reset" else event.get("value", 0), flush=True)
    for line in sys.stdin:
        try:
            print(run(tally, line), flush=True)
        except (Refused, EndpointError, ValueError) as error:
            print(f"error: {error}", flush=True)
        except OutcomeUnknown:
            print("error: the outcome is unknown; enter the command again", flush=True)


if __name__ == "__main__":
    main()
