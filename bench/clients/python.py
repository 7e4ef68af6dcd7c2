"""Sends the load of one turn of scripts/bench.sh python, and prints its report as JSON.

The arguments are the client, the number of tasks, the seconds of the warm-up and of the turn, and
the addresses. Each task increases a counter of its own, and checks every result.
"""

import asyncio
import json
import os
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import redis.asyncio

sys.path.insert(0, "sdk/python")
from tally_sdk import AsyncClient

Increase = Callable[[str], Awaitable[int]]


@asynccontextmanager
async def connect_tally(urls: list[str]) -> AsyncIterator[Increase]:
    async with AsyncClient(urls) as tally:
        yield lambda group: tally.increase(group, "likes")


@asynccontextmanager
async def connect_redis(address: str, script: str, tasks: int, with_wait: bool) -> AsyncIterator[Increase]:
    """script is the hash of increaseOnce in rediskeys.go. execDurably in redis.go explains WAIT."""
    async with redis.asyncio.from_url(f"redis://{address}", max_connections=tasks) as primary:

        async def increase(group: str) -> int:
            pipeline = primary.pipeline(transaction=False)
            pipeline.evalsha(script, 2, group, os.urandom(16).hex())
            if with_wait:
                pipeline.execute_command("WAIT", 1, 0)
            pipeline.execute_command("WAITAOF", 1, 1, 0)
            return int((await pipeline.execute())[0][0])

        yield increase


async def measure(increase: Increase, tasks: int, warmup: float, seconds: float) -> dict[str, object]:
    latencies: list[int] = []
    connected = asyncio.Barrier(tasks + 1)
    running = True

    async def work(group: str) -> None:
        count = await increase(group)
        await connected.wait()
        while running:
            started = time.perf_counter_ns()
            value = await increase(group)
            latencies.append(time.perf_counter_ns() - started)
            count += 1
            if value != count:
                raise RuntimeError(f"{group} is {value} after {count} increments")

    async with asyncio.TaskGroup() as workers:
        for number in range(tasks):
            workers.create_task(work(f"{os.getpid()}:{number}"))
        await connected.wait()
        await asyncio.sleep(warmup)
        latencies.clear()
        started, cpu_before = time.monotonic(), time.process_time()
        await asyncio.sleep(seconds)
        elapsed, cpu = time.monotonic() - started, time.process_time() - cpu_before
        measured, running = sorted(latencies), False
    return {
        "perSecond": len(measured) / elapsed,
        "latency": {"p50Ns": measured[len(measured) // 2], "p99Ns": measured[len(measured) * 99 // 100]},
        "clientMicros": cpu / len(measured) * 1e6,
    }


async def main(client: str, tasks: str, warmup: str, seconds: str, *addresses: str) -> None:
    if client == "tally":
        connection = connect_tally(list(addresses))
    else:
        connection = connect_redis(addresses[0], addresses[1], int(tasks), with_wait=client == "redis-wait")
    async with connection as increase:
        print(json.dumps(await measure(increase, int(tasks), float(warmup), float(seconds))))


asyncio.run(main(*sys.argv[1:]))
