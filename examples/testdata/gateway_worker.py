"""Runs the gateway on a free port, and prints its URL. The argument has its API keys as JSON."""

import asyncio
import json
import socket
import sys
import threading
from collections.abc import AsyncIterator

import uvicorn

sys.path.insert(0, "gateway")
import gateway

# From this many words on, the model produces only the excess, and then waits for the caller to hang up.
STALLS_FROM = 500


async def model(words: int) -> AsyncIterator[str]:
    for _ in range(words % STALLS_FROM):
        yield "word "
    if words >= STALLS_FROM:
        await asyncio.Event().wait()


def stop_at_end_of_input() -> None:
    sys.stdin.read()
    server.should_exit = True


gateway.model = model
gateway.WINDOW, gateway.PATIENCE = "1h", 120  # so that a busy machine changes no result
gateway.KEYS = {name: gateway.Key(name, **limits) for name, limits in json.loads(sys.argv[1]).items()}
listener = socket.create_server(("127.0.0.1", 0))
server = uvicorn.Server(uvicorn.Config(gateway.app, log_level="warning", timeout_graceful_shutdown=1))
print(json.dumps(f"http://127.0.0.1:{listener.getsockname()[1]}"), flush=True)
threading.Thread(target=stop_at_end_of_input, daemon=True).start()
server.run([listener])
