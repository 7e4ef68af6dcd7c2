"""An API gateway that enforces credit, budgets and rate limits in front of a language model. See README.md."""

import asyncio
import math
import os
import secrets
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Annotated, Any

from fastapi import Depends, FastAPI, Header, HTTPException, Query
from fastapi.responses import StreamingResponse
from tally_sdk import AsyncClient, Refused

PRICE = 2  # of a token, in micros: millionths of a dollar
ESTIMATE = 100  # the tokens that a call reserves
WINDOW = "60s"  # of the limits on requests and tokens
HOLD = timedelta(minutes=5)  # must be longer than the slowest call
PATIENCE = 10  # how many seconds a caller waits for its reservation
PAYMENT_SECRET = "demo-payments"


@dataclass
class Key:
    name: str
    organization: str
    budget: int = 100_000  # micros per month
    requests: int = 60  # per minute
    tokens: int = 1000  # per minute
    concurrent: int = 2


KEYS = {"demo-key": Key("demo", "acme")}  # by secret; a real gateway has these in its database


@dataclass
class Call:
    key: Key
    id: str = field(default_factory=lambda: str(uuid.uuid4()))
    started: datetime = field(default_factory=lambda: datetime.now(timezone.utc))
    tokens: int = 0  # that the model has produced so far

    def groups(self) -> tuple[str, str, str]:
        key = self.key
        return f"credit:{key.organization}", f"budget:{key.name}:{self.started:%Y-%m}", f"limits:{key.name}"


def reservation(call: Call) -> list[dict[str, Any]]:
    """Checks the limits with the longest wait first. Each counter has the name of its limit."""
    (credit, budget, limits), key, cost = call.groups(), call.key, ESTIMATE * PRICE
    hold = {"hold": call.id, "ttl": HOLD}
    return [
        {"op": "increase", "group": budget, "counters": {"budget": cost}, "max": key.budget, **hold},
        {"op": "decrease", "group": credit, "counters": {"credit": cost}, "min": 0, **hold},
        {"op": "increase", "group": limits, "counters": {"requests": 1}, "max": key.requests, "ttlIfNone": WINDOW},
        {"op": "increase", "group": limits, "counters": {"tokens": ESTIMATE}, "max": key.tokens, **hold},
        {"op": "increase", "group": limits, "counters": {"tokens": 0}, "ttlIfNone": WINDOW},  # starts the minute
        {"op": "increase", "group": limits, "counters": {"concurrent": 1}, "max": key.concurrent, **hold},
    ]


def settlement(call: Call) -> list[dict[str, Any]]:
    """Replaces the holds by the real amounts. It has no bounds, because finished work must be billed."""
    (credit, budget, limits), cost = call.groups(), call.tokens * PRICE
    return [
        {"op": "once", "group": credit, "id": call.id, "ttl": "24h"},  # makes it safe to repeat from the log
        *({"op": "release", "group": group, "hold": call.id} for group in (credit, budget, limits)),
        {"op": "decrease", "group": credit, "counters": {"credit": cost}},
        {"op": "increase", "group": budget, "counters": {"budget": cost}},
        {"op": "increase", "group": limits, "counters": {"tokens": call.tokens}, "ttlIfNone": WINDOW},
    ]


def refusal(call: Call, error: Refused) -> HTTPException:
    limit, seconds = error.problem["key"], 1.0
    if error.expires:  # the end of the minute
        seconds = (datetime.fromisoformat(error.expires) - datetime.now(timezone.utc)).total_seconds()
    elif limit == "budget":
        next_month = (call.started.replace(day=1) + timedelta(days=32)).replace(day=1, hour=0, minute=0, second=0)
        seconds = (next_month - call.started).total_seconds()
    elif limit == "credit":  # only a top-up helps
        seconds = 60
    return HTTPException(429, {"limit": limit}, {"Retry-After": str(max(1, math.ceil(seconds)))})


os.environ.setdefault("TALLY_ENDPOINTS", "127.0.0.1:8101,127.0.0.1:8102,127.0.0.1:8103")
tally = AsyncClient.from_environment(timeout=HOLD.total_seconds())  # a settlement retries for this long


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with tally:  # at the end, waits for the settlements, also of the calls that a shutdown has cancelled
        yield


app = FastAPI(lifespan=lifespan)


async def settle(call: Call) -> None:
    try:
        async with asyncio.timeout(1):
            await tally.batch(*settlement(call))
    except TimeoutError:  # the settlement goes on, and the client logs it if it fails
        pass
    except Refused as error:
        if error.code != "hold_confirmed":  # which means that somebody else has billed the call
            raise


async def metered(x_api_key: Annotated[str, Header()]) -> AsyncIterator[Call]:
    """Reserves before a call, and settles after its response has ended in any way."""
    if x_api_key not in KEYS:
        raise HTTPException(401, "unknown API key")
    call, may_hold = Call(KEYS[x_api_key]), True
    try:
        try:
            async with asyncio.timeout(PATIENCE):
                await tally.batch(*reservation(call))
        except TimeoutError:  # the reservation goes on, and the settlement follows it
            raise HTTPException(503, "cannot check the limits", {"Retry-After": "5"}) from None
        except Refused as error:
            may_hold = False
            if error.code != "out_of_bounds":
                raise
            raise refusal(call, error) from None
        yield call
    finally:
        if may_hold:
            await settle(call)


async def model(words: int) -> AsyncIterator[str]:
    """Stands in for a language model. Each word is a token."""
    for _ in range(words):
        await asyncio.sleep(0.01)
        yield "word "


@app.post("/complete")
async def complete(
    call: Annotated[Call, Depends(metered, scope="request")], words: Annotated[int, Query(ge=0, le=1000)] = 20
) -> StreamingResponse:
    async def stream() -> AsyncIterator[str]:
        async for word in model(words):
            call.tokens += 1
            yield word

    return StreamingResponse(stream(), media_type="text/plain")


@app.post("/top-up", status_code=204)
async def top_up(
    organization: str, payment: str, micros: Annotated[int, Query(gt=0)], x_payment_secret: Annotated[str, Header()]
) -> None:
    """Adds a payment once, however often the payment provider reports it."""
    if not secrets.compare_digest(x_payment_secret.encode(), PAYMENT_SECRET.encode()):
        raise HTTPException(401, "wrong secret")
    group = f"credit:{organization}"
    try:
        await tally.batch(
            {"op": "once", "group": group, "id": f"payment:{payment}", "ttl": "720h"},
            {"op": "increase", "group": group, "counters": {"credit": micros}},
        )
    except Refused as error:
        if error.code != "already_applied":
            raise
