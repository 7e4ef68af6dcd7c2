"""A service fills a tenant's memory quota. Only writes that add to that tenant are refused."""

import itertools
import time

from tally_sdk import Client, Refused

tally = Client.from_environment(timeout=60)


def is_full(group: str) -> bool:
    try:
        tally.increase(group, "likes")
    except Refused as error:
        assert error.code == "state_full", error
        return True
    return False


def fill(tenant: str) -> int:
    """Returns how many groups the tenant could create. The leader may notice a full prefix late."""
    deadline = time.monotonic() + 120
    for number in itertools.count():
        if is_full(f"limited:{tenant}:{number}"):
            break
        assert time.monotonic() < deadline, "the quota is not enforced"
    return number


created = fill("acme")
assert created > 0
assert tally.get(f"limited:acme:{created}") == {}
assert tally.increase("limited:acme:0", "likes") == 2
assert not is_full("limited:bolt:0")
for number in range(created + 1):
    assert not is_full(f"limited:exempt:{number}")

for number in range(created):
    assert tally.delete(f"limited:acme:{number}", "likes")
deadline = time.monotonic() + 120
while is_full("limited:acme:new"):
    assert time.monotonic() < deadline, "deleting has made no room"
