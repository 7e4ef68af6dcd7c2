"""Prints the counters of Tencent Cloud Chat as JSON Lines, for "tally import".

docs/operating/import.md explains the arguments.
"""

import json
import sys
import time
import urllib.request
from pathlib import Path

CALLS_PER_SECOND = 200  # the limit of Tencent Cloud Chat


def print_counters(url: str, group: str) -> None:
    body = json.dumps({"GroupId": group}).encode()
    with urllib.request.urlopen(url, body, timeout=30) as response:
        reply = json.load(response)
    if reply["ErrorCode"] != 0:
        sys.exit(f"{group}: {reply['ErrorInfo']}")
    for counter in reply.get("GroupCounter") or []:
        print(json.dumps({"group": group, "key": counter["Key"], "value": counter["Value"]}))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: tencent_export.py URL GROUPS_FILE")
    url, groups_file = sys.argv[1:]
    groups = Path(groups_file).read_text(encoding="utf-8-sig").splitlines()
    for group in filter(None, groups):
        print_counters(url, group)
        time.sleep(1 / CALLS_PER_SECOND)


if __name__ == "__main__":
    main()
