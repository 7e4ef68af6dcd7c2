"""Counts with threads and forks that share one client, for jepsen-lite --exec --lose-responses.

Every write must be applied exactly once, and the watch must report each of them in order.
"""

import multiprocessing
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tally_sdk import Client, OutcomeUnknown, Refused

PROCESSES, THREADS, WRITES = 3, 4, 40
TOTAL = PROCESSES * THREADS * WRITES

# The timeout is shorter than an outage, so that calls end with an unknown outcome.
tally = Client.from_environment(timeout=2)
unknown_outcomes = multiprocessing.get_context("fork").Value("i")


def insist(call):
    """Repeats a call that has changed nothing because the cluster was unavailable."""
    while True:
        try:
            return call()
        except Refused as error:
            if "retryAfter" not in error.problem:
                raise
            time.sleep(0.1)


def write(worker):
    operation = {"op": "increase", "group": "g", "counters": {"total": 1, worker: 1}}
    key = None
    while True:
        try:
            return tally.batch(operation, idempotency_key=key)["results"][0]["counters"][worker]
        except OutcomeUnknown as error:
            assert error.code == "outcome_unknown", error
            key = error.idempotency_key
            unknown_outcomes.value = 1


def count(worker):
    for want in range(1, WRITES + 1):
        got = insist(lambda: write(worker))
        assert got == want, f"{worker} got {got} for its write {want}"
        time.sleep(0.15)  # spreads the writes over several faults


def count_in_threads(process):
    with ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(count, [f"{process}.{thread}" for thread in range(THREADS)]))


def start_watch():
    events = tally.watch("g")
    assert next(events)["counters"] == {}
    return events


def follow(events, seen):
    for event in events:
        if event["type"] == "reset":  # a node that has restarted can lack older events
            seen.append(range(seen[-1].stop, event["counters"].get("total", 0) + 1))
        elif event["key"] == "total":
            seen.append(range(event["value"], event["value"] + 1))
        if seen[-1].stop > TOTAL:
            return


def main():
    seen = [range(1)]
    watcher = threading.Thread(target=follow, args=(insist(start_watch), seen), daemon=True)
    watcher.start()
    insist(lambda: tally.get("g"))  # leaves an idle connection for the children to inherit
    fork = multiprocessing.get_context("fork")
    children = [fork.Process(target=count_in_threads, args=(process,)) for process in range(1, PROCESSES)]
    for child in children:
        child.start()
    count_in_threads(0)
    for child in children:
        child.join()
        assert child.exitcode == 0
    total = insist(lambda: tally.get("g"))["total"]
    assert total == TOTAL, f"counted {total} for {TOTAL} writes"
    watcher.join()
    values = [value for part in seen for value in part]
    assert values == list(range(TOTAL + 1)), f"the watch reported {values}"
    assert unknown_outcomes.value, "no call had an unknown outcome; run this with --lose-responses 4s"
    print(f"counted and watched exactly {TOTAL} writes", file=sys.stderr)


if __name__ == "__main__":
    main()
