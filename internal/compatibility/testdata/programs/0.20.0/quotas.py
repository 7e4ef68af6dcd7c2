"""A tenant is stopped at its memory quota, and can still replace entries. An admin reads its charge."""

import json
import subprocess

from tally_sdk import Client, Refused

tally = Client.from_environment(timeout=60)


def is_full(group: str) -> bool:
    try:
        tally.increase(group, "likes")
    except Refused as error:
        assert (error.code, error.temporary) == ("state_full", False), error
        return True
    return False


def charge() -> int:
    command = ["tally", "usage", "--prefix", "limited:acme:", "--output", "json"]
    [quota] = json.loads(subprocess.check_output(command))["prefixQuotas"]
    assert (quota["prefix"], quota["bytesMax"]) == ("limited:acme:", 4096), quota
    return quota["bytes"]


# The quota follows every write, so the tenant exceeds it by at most one group.
created = next(number for number in range(1000) if is_full(f"limited:acme:{number}"))
assert 4096 <= charge() < 4096 + 512

tally.batch(
    {"op": "delete", "group": "limited:acme:0", "keys": ["likes"]},
    {"op": "increase", "group": "limited:acme:new", "counters": {"likes": 1}},
)
assert tally.get("limited:acme:new") == {"likes": 1}

# Deleting makes room at once.
for number in range(1, created):
    assert tally.delete(f"limited:acme:{number}", "likes")
assert not is_full("limited:acme:0")
