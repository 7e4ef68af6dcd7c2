"""Sends the requests of AsyncClient. This is the only module that needs aiohttp."""

import asyncio
import ssl
from types import SimpleNamespace

import aiohttp

from ._attempt import Attempt, interpret, not_connected
from ._node import Node
from ._pool import IDLE_MAX
from ._trust import Trust

# How long the addresses of a host name are kept, in seconds. A node that restarts can get a new one.
ADDRESSES_MAX_AGE = 1


class Connections:
    def __init__(self, trust: Trust) -> None:
        self._trust = trust
        self._session: aiohttp.ClientSession | None = None  # only a running event loop can create one

    async def send(self, node: Node, path: str, body: bytes | None, headers: dict[str, str], timeout: float) -> Attempt:
        """Waits timeout seconds for the response to begin, and as long for each further piece of it."""
        try:
            tls = self._trust.context(new_tls_context) if node.address.scheme == "https" else True
        except OSError as error:
            return not_connected(node.url, f"cannot read the CA certificates: {error}", None)
        self._session = self._session or new_session()
        progress = {"sent": False}
        request = self._session.request(
            "GET" if body is None else "POST",
            node.address.url.rstrip("/") + path,
            data=body,
            headers=headers,
            ssl=tls,
            allow_redirects=False,
            timeout=aiohttp.ClientTimeout(sock_read=timeout),
            trace_request_ctx=progress,
        )
        try:
            async with await asyncio.wait_for(request, timeout) as response:
                data = await response.read()
        except (aiohttp.ClientError, OSError, asyncio.TimeoutError) as error:
            cause = error.__cause__ or error  # aiohttp wraps the errors of sockets and of TLS
            reason = "timed out" if isinstance(error, asyncio.TimeoutError) else cause
            if progress["sent"]:
                return Attempt(f"no response from {node.url}: {reason}")
            return not_connected(node.url, reason, cause)
        return interpret(node.url, path, response.status, response.headers, data)

    async def close(self) -> None:
        session, self._session = self._session, None
        if session:
            await session.close()


def new_session() -> aiohttp.ClientSession:
    trace = aiohttp.TraceConfig()
    trace.on_request_headers_sent.append(note_sending)
    # The dispatcher limits the requests, because a wait in aiohttp's queue would look like a slow node.
    connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=IDLE_MAX, ttl_dns_cache=ADDRESSES_MAX_AGE)
    return aiohttp.ClientSession(connector=connector, trace_configs=[trace], cookie_jar=aiohttp.DummyCookieJar())


async def note_sending(session: object, trace: SimpleNamespace, parameters: object) -> None:
    """aiohttp calls this before it writes the first byte of a request."""
    trace.trace_request_ctx["sent"] = True


def new_tls_context() -> ssl.SSLContext:
    """urllib3's context would not do, because it can leave the check of the host name to urllib3."""
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
