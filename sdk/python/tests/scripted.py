"""A server on loopback that answers each request with the next step of a script."""

import contextlib
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import unittest
import warnings
from collections.abc import Callable
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest import mock

from tally_sdk import Client, EndpointError, OutcomeUnknown, Refused

# How long a test waits for something that should happen at once, in seconds.
PATIENCE = 30


@dataclass
class Response:
    status: int
    body: dict | bytes
    headers: dict = field(default_factory=dict)

    def with_header(self, name, value):
        return Response(self.status, self.body, {**self.headers, name: value})

    def of_cluster(self, cluster):
        return self.with_header("X-Tally-Cluster", cluster)


LOST = "close the connection without a response"
HANG = "send nothing until the client gives up"
SUCCESS = Response(200, {"revision": 7, "results": [{"counters": {"k": 1}}]})


def problem(code, status, definite=True, **fields):
    return Response(status, {"code": code, "status": status, "definite": definite, **fields})


def events(cursor, *values):
    return Response(200, {"cursor": cursor, "events": [{"value": value} for value in values]})


NO_LEADER = problem("no_leader", 503).with_header("Retry-After", "1")
FORBIDDEN = problem("forbidden", 403)
UNKNOWN = problem("outcome_unknown", 504, definite=False)
OUT_OF_BOUNDS = problem("out_of_bounds", 409, revision=7, value=3)
EXPIRED = problem("idempotency_key_expired", 422, revision=7, serverTimeMs=4_000_000_000_000)
REUSED = problem("idempotency_key_reused", 422, revision=7)
WRONG_CLUSTER = problem("wrong_cluster", 421)
PROXY = Response(502, {"code": "bad_gateway"})


@dataclass
class Request:
    path: str
    headers: dict
    body: dict
    port: int  # identifies the connection


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.server.connections.append(self.connection)
        if self.rfile.peek(1)[:1] == b"\x16":  # a TLS handshake, which need not contain the end of a line
            self.wfile.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            with contextlib.suppress(ConnectionError):
                self.rfile.read()
            return
        super().handle()

    def do_POST(self):
        self.respond(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    def do_GET(self) -> None:
        self.respond({})

    def respond(self, body: dict) -> None:
        requests, script = self.server.requests, self.server.script
        requests.append(Request(self.path, dict(self.headers), body, self.client_address[1]))
        step = script[min(len(requests), len(script)) - 1]
        if callable(step):
            step = step()
        if step is HANG:
            with contextlib.suppress(OSError):
                self.rfile.read()
        if step in (LOST, HANG):
            self.close_connection = True
            return
        data = step.body if isinstance(step.body, bytes) else json.dumps(step.body).encode()
        self.send_response(step.status)
        for name, value in {**step.headers, "Content-Length": len(data)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *arguments):
        pass


class ScriptedTest(unittest.TestCase):
    def node(self, *script, tls: ssl.SSLContext | None = None):
        """Returns a server with the attributes url, requests and connections. It repeats its last step.

        A step can also be a function that returns a step.
        """
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.script, server.requests, server.connections = script, [], []
        server.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def closed_port(self):
        """Returns a URL that refuses connections. The port stays bound, so nobody else takes it."""
        bound = socket.socket()
        self.addCleanup(bound.close)
        bound.bind(("127.0.0.1", 0))
        return f"http://127.0.0.1:{bound.getsockname()[1]}"

    def silent_port(self) -> int:
        """Returns a port that ignores attempts to connect, because its queue is full."""
        listener = socket.create_server(("127.0.0.1", 0), backlog=0)
        self.addCleanup(listener.close)
        self.addCleanup(socket.create_connection(listener.getsockname()).close)
        return listener.getsockname()[1]

    def client(self, *nodes, **options):
        client = Client([getattr(node, "url", node) for node in nodes], **options)
        self.addCleanup(client.close)
        return client

    def patch(self, target: str, replacement: object) -> None:
        patch = mock.patch(target, replacement)
        patch.start()
        self.addCleanup(patch.stop)


class CertificateTest(ScriptedTest):
    def setUp(self) -> None:
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)

    def certificate(self, name: str, issuer: str = "") -> ssl.SSLContext:
        """Writes a certificate to the file name, and returns a server's context for it. By default, it is self-signed."""
        certificate, key = self.directory / name, self.directory / f"{name}.key"
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
        command += " -addext subjectAltName=IP:127.0.0.1 -addext keyUsage=digitalSignature,keyCertSign"
        signer = ["-CA", self.directory / issuer, "-CAkey", self.directory / f"{issuer}.key"] if issuer else []
        subprocess.run([*command.split(), *signer, "-keyout", key, "-out", certificate], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        return context

    def assert_intermediate_ca_is_trusted(self) -> None:
        self.certificate("root")
        self.certificate("team", issuer="root")
        self.certificate("other", issuer="root")
        node = self.node(SUCCESS, tls=self.certificate("node", issuer="team"))
        self.assertEqual(outcome(self.client(node, ca_file=self.directory / "team")), 1)
        other = self.client(node, ca_file=self.directory / "other")
        self.assertRaisesRegex(EndpointError, "certificate verify failed", outcome, other)


class ClientTest(ScriptedTest):
    """A test in virtual time, which passes only while something sleeps."""

    def setUp(self):
        self.now = 0.0
        self.patch("tally_sdk._clock.now", lambda: self.now)
        self.patch("tally_sdk._clock.sleep", self.sleep)

    def sleep(self, seconds):
        self.now += seconds


def outcome(client, **options):
    try:
        return client.increase("g", "k", **options)
    except (Refused, OutcomeUnknown) as error:
        return f"{type(error).__name__} {error.code}"


def header(node, name):
    return [request.headers.get(name) for request in node.requests]


def in_child(action: Callable[[], object]) -> None:
    """Runs action in a forked process, and fails if it raises."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # about forking a process with threads
        child = os.fork()
    if child == 0:
        try:
            signal.alarm(PATIENCE)
            action()
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0, "the child has failed"
