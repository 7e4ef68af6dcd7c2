"""A web application ends a watch from another thread, and tells an outage from a bad token."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor

from tally_sdk import Client, TallyError

tally = Client.from_environment(timeout=60)

watch = tally.watch("viewed")
assert next(watch)["type"] == "reset"
with ThreadPoolExecutor(1) as threads:
    waiting = threads.submit(next, watch, None)
    tally.increase("elsewhere", "likes")  # meanwhile, the thread begins to wait
    watch.close()
    assert waiting.result(timeout=60) is None


def is_temporary(client: Client) -> bool:
    try:
        client.increase("viewed", "likes")
    except TallyError as error:
        return error.temporary
    raise AssertionError("the write was applied")


assert not is_temporary(Client([os.environ["TALLY_ENDPOINTS"]], token="invalid", timeout=60))
with socket.socket() as unused:
    unused.bind(("127.0.0.1", 0))  # nothing listens, so the port refuses connections
    assert is_temporary(Client([f"http://127.0.0.1:{unused.getsockname()[1]}"], timeout=0.5))
