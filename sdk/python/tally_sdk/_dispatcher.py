"""Runs the calls of an AsyncClient on its event loop.

Callbacks drive a call, and its caller only awaits a future. Cancelling the caller therefore cannot
interrupt a write, and a call needs no task or timer of its own unless it fails.
"""

import asyncio
import contextlib
import contextvars
import dataclasses
import functools
import os
import weakref
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Collection, Iterable
from typing import TYPE_CHECKING, Any

from . import _clock, _lifetime, _sharing
from ._accepted import AcceptedWrites
from ._api import API
from ._attempt import Attempt
from ._call import Call
from ._encode import MAPPINGS
from ._errors import JSON
from ._node import Node
from ._sharing import ALONE, CALL_BYTES_MAX, POLLS, REQUEST_BYTES_MAX, Form
from ._stop import Stopped

if TYPE_CHECKING:
    from ._aiohttp import Connections

# With this many requests in flight, the next one waits up to LINGER seconds for more calls.
EAGER_REQUESTS = 2
LINGER = 0.01
# How long calls are sent alone after an endpoint has not supported their shared request, in seconds.
UNSHARED_TIME = 60
# How many shared responses a call loses before it is sent alone. A proxy may be failing on them.
SHARED_LOSSES_MAX = 2

Hold = tuple[str, str]  # a group and a hold ID
# Calls share a request only if they agree in their form, their token, and the node for their retry.
Party = tuple[Form, str, Node | None]


class Job:
    """A call in progress."""

    __slots__ = ("awaited", "call", "context", "form", "future", "holds", "losses", "poll", "successors")

    def __init__(self, call: Call, form: Form, holds: Collection[Hold], future: "asyncio.Future[JSON]") -> None:
        self.call = call
        self.form = form if len(call.body or b"") <= CALL_BYTES_MAX or form is POLLS else ALONE
        self.holds = holds
        self.future = future
        self.context = contextvars.copy_context()  # the token function may choose the token by it
        self.awaited = 0  # how many of its holds earlier writes still name
        self.successors: tuple[Job, ...] = ()  # the writes that wait for this one
        self.losses = 0
        self.poll: asyncio.Task[Attempt] | None = None  # the latest request of a watch


class Lane:
    """The calls of a party that wait for a request."""

    def __init__(self, party: Party) -> None:
        self.party = party
        self.queue: deque[Job] = deque()
        self.requests = 0  # in flight
        self.wakeup: asyncio.Handle | None = None


def named_holds(operations: Iterable[object]) -> set[Hold]:
    named = [(o.get("group"), o.get("hold")) for o in operations if isinstance(o, MAPPINGS) and "hold" in o]
    return {(group, hold) for group, hold in named if isinstance(group, str) and isinstance(hold, str)}


class Dispatcher:
    def __init__(self, api: API, connections: "Connections") -> None:
        self._api = api
        self._cluster = api.cluster
        self._connections = connections
        self._loop: asyncio.AbstractEventLoop | None = None
        self._pid = 0  # of the process that runs the loop
        self._loop_end: AsyncGenerator[None, None] | None = None  # the event loop keeps only a weak reference
        self._closing: asyncio.Task[None] | None = None  # likewise
        self._loop_ending = False
        self._accepted = AcceptedWrites()
        self._jobs: set[Job] = set()
        self._idle = asyncio.Event()  # set whenever the last job ends
        self._lanes: dict[Party, Lane] = {}
        self._requests: set[asyncio.Task[Attempt]] = set()  # the event loop keeps only weak references
        self._last_write: dict[Hold, Job] = {}
        self._unshared_until: dict[Form, float] = {}

    async def run(self, call: Call, form: Form, holds: Collection[Hold] = ()) -> JSON:
        """Returns the response to a call. It is sent only after all earlier writes of its holds have ended."""
        job = Job(call, form, holds, self._own_loop().create_future())
        if self._loop_end is None:
            await self._prepare_for_the_end()
        if call.key:
            self._accepted.add(call)
        self._jobs.add(job)
        for hold in holds:
            if hold in self._last_write:
                self._last_write[hold].successors += (job,)
                job.awaited += 1
            self._last_write[hold] = job
        if not job.awaited:
            self._enqueue(job)
        try:
            return await job.future
        except asyncio.CancelledError:
            if not call.key:
                self._stop(job)
            elif job.future.done() and not job.future.cancelled() and job.future.exception():
                self._accepted.log_failure(call, job.future.exception())  # it has failed just before the cancellation
            raise
        except Exception:
            self._accepted.discard(call)
            raise

    def close(self) -> Awaitable[None]:
        """Does the work of AsyncClient.close. It goes on if its caller is cancelled."""
        loop = self._own_loop()
        self._closing = loop.create_task(self._close(_lifetime.cancelled_tasks() - self._requests))
        return asyncio.shield(self._closing)

    async def _close(self, cancelled: "set[asyncio.Task[Any]]") -> None:
        if cancelled and not self._api.closed:  # their finally blocks may still write
            await asyncio.wait(cancelled, timeout=_lifetime.CLEANUP_TIME)
        self._api.closed = True
        await self._finish_calls()
        await self._disconnect()
        if self._loop_end and not self._loop_ending:
            await self._loop_end.aclose()

    async def _prepare_for_the_end(self) -> None:
        """Covers the ways in which a program can end without having waited for close. It does not suspend."""
        _lifetime.keep_in_children(self)
        weakref.finalize(self, self._accepted.log_rest, self._pid)  # for a loop that just stops; it also runs at exit
        self._loop_end = _lifetime.at_loop_end(self._finish_with_loop)
        await anext(self._loop_end)

    async def _finish_with_loop(self) -> None:
        self._loop_ending = True
        if self._pid != os.getpid():
            return
        if self._jobs:
            # A KeyboardInterrupt in one of our callbacks can leave a job that never ends.
            time_left = max(job.call.deadline for job in self._jobs) - _clock.now() + self._cluster.attempt_timeout
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._finish_calls(), time_left)
        if self._jobs:
            self._accepted.log_rest(self._pid)
        await self._disconnect()

    async def _finish_calls(self) -> None:
        """Ends the polls of watches with Stopped, and waits for all other calls."""
        for job in [job for job in self._jobs if job.form is POLLS]:
            self._stop(job)
        while self._jobs:
            self._idle.clear()
            await self._idle.wait()

    async def _disconnect(self) -> None:
        for request in self._requests:  # only those of cancelled reads are left
            request.cancel()
        if self._requests:
            await asyncio.wait(self._requests)
        await self._connections.close()

    def _own_loop(self) -> asyncio.AbstractEventLoop:
        loop = asyncio.get_running_loop()
        if self._loop is None:
            self._loop, self._pid = loop, os.getpid()
        elif self._pid != os.getpid():  # on a shared connection, we could read the parent's response
            raise RuntimeError("this AsyncClient belongs to the parent process; create a new client after the fork")
        elif self._loop is not loop:
            raise RuntimeError("this AsyncClient belongs to another event loop; create one client for each loop")
        return loop

    def _enqueue(self, job: Job) -> None:
        """Begins an attempt. It must run in the caller's context."""
        if job not in self._jobs:
            return
        call = job.call
        try:
            failure = call.authorize()
        except BaseException as error:  # noqa: BLE001 - the caller receives it, and close would wait for the job forever
            self._fail(job, error)
            return
        if failure:
            self._retry(job, call.node or self._cluster.choose(), failure)
            return
        form = job.form
        if form in self._unshared_until and _clock.now() < self._unshared_until[form]:
            form = ALONE
        party = form, call.token, call.node
        lane = self._lanes.get(party)
        if lane is None:
            lane = self._lanes[party] = Lane(party)
        lane.queue.append(job)
        if lane.wakeup is None:
            self._wake(lane)

    def _wake(self, lane: Lane) -> None:
        """Flushes the lane after the tasks that are ready to run, so that their calls share a request."""
        if lane.wakeup:
            lane.wakeup.cancel()
        lane.wakeup = asyncio.get_running_loop().call_soon(self._flush, lane, False)

    def _flush(self, lane: Lane, lingered: bool) -> None:
        form = lane.party[0]
        lane.wakeup = None
        while lane.queue and lane.requests < form.requests_max:
            if lane.requests >= EAGER_REQUESTS and len(lane.queue) < form.calls_max and not lingered:
                lane.wakeup = asyncio.get_running_loop().call_later(LINGER, self._flush, lane, True)
                return
            node = lane.party[2] or self._cluster.choose()
            jobs = self._take(lane, node)
            if jobs:
                self._send(lane, node, jobs)
        if not lane.requests:
            del self._lanes[lane.party]

    def _take(self, lane: Lane, node: Node) -> list[Job]:
        """Removes the calls for one request from the queue."""
        jobs: list[Job] = []
        calls_max, size = lane.party[0].calls_max, 0
        # A call with hardly any time left would end with an unknown outcome, and cut the request short.
        earliest_deadline = _clock.now() + self._cluster.attempt_timeout / 20
        while lane.queue and len(jobs) < calls_max and size < REQUEST_BYTES_MAX:
            job = lane.queue.popleft()
            if job.call.deadline < earliest_deadline:
                failure = Attempt(f"the call has waited too long for earlier calls to {node.url}", definite=True)
                self._conclude(job, node, failure)
            elif job in self._jobs:
                jobs.append(job)
                size += len(job.call.body or b"")
        return jobs

    def _send(self, lane: Lane, node: Node, jobs: list[Job]) -> None:
        form, token, _ = lane.party
        calls = [job.call for job in jobs]
        timeout = min(calls, key=lambda call: call.deadline).attempt_timeout()
        path, body, key = calls[0].path, calls[0].body, calls[0].key
        if len(calls) > 1:
            (path, body), key = _sharing.join(form, calls), ""
        sending = self._connections.send(node, path, body, self._cluster.headers(token, key, timeout), timeout)
        request = jobs[0].context.run(asyncio.create_task, sending)  # a tracer takes the parent span from the context
        request.add_done_callback(functools.partial(self._receive, lane, node, jobs, _clock.now()))
        self._requests.add(request)
        lane.requests += 1
        if form is POLLS:
            jobs[0].poll = request

    def _receive(self, lane: Lane, node: Node, jobs: list[Job], started: float, request: "asyncio.Task[Attempt]") -> None:
        self._requests.remove(request)
        lane.requests -= 1
        outcomes: list[JSON | Attempt | None]
        if request.cancelled() or request.exception():  # which says nothing about the node
            reason = "it was cancelled" if request.cancelled() else repr(request.exception())
            outcomes = [Attempt(f"the request to {node.url} was interrupted: {reason}")] * len(jobs)
        elif len(jobs) == 1:
            attempt = self._cluster.learn(node, request.result(), started, jobs[0].call.wait)
            outcomes = [attempt.response or attempt]
        else:
            outcomes = self._shared_outcomes(lane.party[0], node, jobs, started, request.result())
        for job, outcome in zip(jobs, outcomes, strict=True):
            self._conclude(job, node, outcome)
        self._wake(lane)

    def _shared_outcomes(
        self, form: Form, node: Node, jobs: list[Job], started: float, whole: Attempt
    ) -> list[JSON | Attempt | None]:
        outcomes = _sharing.split(form, node.url, whole.response, [job.call for job in jobs]) if whole.response else []
        # A node without a leader responds with the status 200, and fails each write.
        failure = next((o for o in outcomes if isinstance(o, Attempt) and o.temporary), None)
        verdict = dataclasses.replace(failure, cluster=whole.cluster, restored_from=whole.restored_from) if failure else whole
        learned = self._cluster.learn(node, verdict, started, 0)
        if learned.body is None and not learned.definite:
            for job in jobs:
                job.losses += 1
                job.form = ALONE if job.losses >= SHARED_LOSSES_MAX else job.form
        if learned is not verdict:  # another cluster has responded, and may have applied some of the writes
            return [dataclasses.replace(learned, definite=whole.definite)] * len(jobs)
        if outcomes:
            return outcomes
        if _sharing.is_unsupported(whole):
            self._unshared_until[form] = _clock.now() + UNSHARED_TIME
            whole.misconfigured = False  # only a call of its own can tell
        # A permanent error may be about the size of the request, or about only one of its calls.
        return [None if whole.definite and not whole.temporary else whole] * len(jobs)

    def _conclude(self, job: Job, node: Node, outcome: JSON | Attempt | None) -> None:
        if isinstance(outcome, dict):
            self._accepted.discard(job.call)
            self._end(job)
            if not job.future.done():
                job.future.set_result(outcome)
        elif outcome is None:
            job.form = ALONE
            self._resume(job, 0)
        else:
            asyncio.get_running_loop().call_soon(self._retry, job, node, outcome, context=job.context)

    def _retry(self, job: Job, node: Node, failure: Attempt) -> None:
        if job not in self._jobs:
            return
        try:
            pause = job.call.retry(node, failure)
        except Exception as error:  # noqa: BLE001 - the caller receives it
            self._fail(job, error)
        else:
            self._resume(job, pause)

    def _resume(self, job: Job, pause: float) -> None:
        asyncio.get_running_loop().call_later(pause, self._enqueue, job, context=job.context)

    def _stop(self, job: Job) -> None:
        """Ends a read. Its request goes on unless it is a poll, or impatient callers would never notice a hung node."""
        self._fail(job, Stopped())
        if job.poll:
            job.poll.cancel()

    def _fail(self, job: Job, error: BaseException) -> None:
        self._end(job)
        if not job.future.done():
            job.future.set_exception(error)
        else:
            self._accepted.log_failure(job.call, error)

    def _end(self, job: Job) -> None:
        self._jobs.discard(job)
        for hold in job.holds:
            if self._last_write[hold] is job:
                del self._last_write[hold]
        for successor in job.successors:
            successor.awaited -= 1
            if not successor.awaited:
                self._resume(successor, 0)
        if not self._jobs:
            self._idle.set()
