"""A shop uses every call of the Python client, and handles its errors as the manual advises."""

import os
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tally_sdk import Client, EndpointError, OutcomeUnknown, Refused, TallyError

tally = Client([os.environ["TALLY_ENDPOINTS"]], token=lambda: os.environ["SERVICE_TOKEN"], timeout=60)


def refusal(*operations: dict[str, Any]) -> Refused:
    try:
        tally.batch(*operations)
    except Refused as error:
        return error
    raise AssertionError(f"{operations} were applied")


# Threads share the client.
with ThreadPoolExecutor(4) as threads:
    assert sorted(threads.map(lambda _: tally.increase("shop:1", "views"), range(8))) == list(range(1, 9))
assert tally.decrease("shop:1", "views", 10) == -2
assert tally.delete("shop:1", "views") is True
assert tally.delete("shop:1", "views") is False
assert tally.get("shop:1") == {}

# A repeated idempotency key is applied once.
key = str(uuid.uuid4())
assert [tally.increase("shop:1", "likes", idempotency_key=key) for _ in range(2)] == [1, 1]

tally.set("shop:seats", "free", 3)
once = {"op": "once", "group": "shop:seats", "id": "order-1", "ttl": "72h"}
sell = {"op": "decrease", "group": "shop:seats", "counters": {"free": 2}, "min": 0}
assert tally.batch(once, sell)["results"][1]["counters"] == {"free": 1}
assert refusal(once, sell).code == "already_applied"
sold_out = refusal(sell)
assert (sold_out.code, sold_out.problem["value"]) == ("out_of_bounds", 1)
results = tally.query({"group": "shop:1"}, {"group": "shop:seats"})["results"]
assert [result["counters"] for result in results] == [{"likes": 1}, {"free": 1}]

# A watch begins with the current state, and another watch continues at its cursor.
events = tally.watch("shop:1")
assert next(events)["counters"] == {"likes": 1}
tally.increase("shop:1", "likes", 2)
event = next(events)
assert (event["type"], event["key"], event["value"], event["delta"]) == ("increase", "likes", 3, 2)
tally.decrease("shop:1", "likes")
assert next(tally.watch("shop:1", cursor=event["cursor"]))["value"] == 2

assert all(issubclass(kind, TallyError) for kind in (Refused, OutcomeUnknown, EndpointError))
tally.close()
try:
    tally.get("shop:1")
except RuntimeError:
    pass
else:
    raise AssertionError("a closed client still works")
