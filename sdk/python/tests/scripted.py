"""A server on loopback that answers each request with the next step of a script."""

import contextlib
import json
import socket
import threading
import unittest
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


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
        if self.rfile.peek(1)[:1] == b"\x16":  # a TLS handshake, which need not contain the end of a line
            self.wfile.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            with contextlib.suppress(ConnectionError):
                self.rfile.read()
            return
        super().handle()

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        requests, script = self.server.requests, self.server.script
        requests.append(Request(self.path, dict(self.headers), body, self.client_address[1]))
        step = script[min(len(requests), len(script)) - 1]
        if step is HANG:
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
    def node(self, *script):
        """Returns a server with the attributes url and requests. It repeats its last step."""
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.script, server.requests = script, []
        server.url = f"http://127.0.0.1:{server.server_port}"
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
