"""Tests connecting, TLS and idle connections, and libraries that patch what the client relies on."""

import functools
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

import httpretty
import urllib3
from scripted import (
    HANG,
    LOST,
    PATIENCE,
    SUCCESS,
    CertificateTest,
    ClientTest,
    Response,
    ScriptedTest,
    events,
    header,
    outcome,
)
from tally_sdk import Client, EndpointError, Refused, _pool
from urllib3.contrib import pyopenssl

THREADS = 4


class Together:
    """A step that responds once THREADS requests have arrived, so that each has its own connection."""

    def __init__(self) -> None:
        self._barrier = threading.Barrier(THREADS, timeout=PATIENCE)

    def __call__(self) -> Response:
        self._barrier.wait()
        return SUCCESS


def burst(client: Client) -> list[object]:
    with ThreadPoolExecutor(THREADS) as threads:
        return list(threads.map(outcome, [client] * THREADS))


class Addresses(ScriptedTest):
    def resolving_to(self, *ports: int, timeout: float) -> Client:
        addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]
        self.patch("socket.getaddrinfo", lambda *_: addresses)
        return self.client("http://localhost", timeout=timeout)

    def test_a_later_address_is_used_in_the_same_attempt(self) -> None:
        self.patch("tally_sdk._dial.HEAD_START_MAX", 0.01)
        silent, closed, node = self.silent_port(), int(self.closed_port().split(":")[2]), self.node(SUCCESS)
        for ports in [(silent, closed, silent, node.server_port), (node.server_port, silent)]:
            node.requests.clear()
            self.assertEqual((outcome(self.resolving_to(*ports, timeout=15)), len(node.requests)), (1, 1))

    def test_a_replaced_create_connection_is_used(self) -> None:
        node = self.node(SUCCESS)

        def redirect(*_: object, **__: object) -> socket.socket:
            return socket.create_connection(("127.0.0.1", node.server_port))

        self.patch("urllib3.util.connection.create_connection", redirect)
        self.assertEqual(outcome(self.client(self.closed_port())), 1)

    def test_the_socket_options_of_urllib3_are_set(self) -> None:
        keep_alive = (socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        options = _pool.HTTPConnection.default_socket_options
        options.append((*keep_alive, 1))
        self.addCleanup(options.pop)
        dial, found = _pool.dial, []

        def record(*arguments: object) -> socket.socket:
            sock = dial(*arguments)
            found.append(bool(sock.getsockopt(*keep_alive)))
            return sock

        self.patch("tally_sdk._pool.dial", record)
        self.assertEqual((outcome(self.client(self.node(SUCCESS))), found), (1, [True]))

    def test_a_write_is_refused_if_all_addresses_are_silent(self) -> None:
        silent = self.silent_port()
        self.assertEqual(outcome(self.resolving_to(silent, silent, timeout=0.1)), "Refused unreachable")


class Idle(ClientTest):
    def setUp(self) -> None:
        super().setUp()
        self.sockets: list[socket.socket] = []
        dial = _pool.dial

        def record(*arguments: Any) -> socket.socket:
            sock = dial(*arguments)
            self.sockets.append(sock)
            return sock

        self.patch("tally_sdk._pool.dial", record)

    def open_sockets(self) -> int:
        return sum(sock.fileno() >= 0 for sock in self.sockets)

    def test_connections_that_a_node_has_closed_are_closed(self) -> None:
        for after_restart in (SUCCESS, Response(502, b"")):  # calls stay with the node, or leave it
            self.sockets.clear()
            node = self.node(*[Together()] * THREADS, after_restart)
            client = self.client(node, self.node(SUCCESS))
            self.assertEqual(burst(client), [1] * THREADS)
            self.assertEqual((outcome(client), self.open_sockets() >= THREADS), (1, True))
            for connection in node.connections:
                connection.shutdown(socket.SHUT_RDWR)
            for sock in self.sockets[:THREADS]:
                self.assertEqual(sock.recv(1), b"")  # waits until the client can know
            self.sleep(1)
            self.assertEqual((outcome(client), self.open_sockets()), (1, 1))

    def test_connections_are_kept_for_a_limited_time(self) -> None:
        client = self.client(self.node(*[Together()] * THREADS, SUCCESS))
        self.assertEqual(burst(client), [1] * THREADS)
        for seconds, want in [(_pool.IDLE_MAX, THREADS), (1, 1)]:
            self.sleep(seconds)
            self.assertEqual((outcome(client), self.open_sockets(), len(self.sockets)), (1, want, THREADS))


class TLSTest(CertificateTest):
    def check_closing_a_watch(self, tls: ssl.SSLContext) -> None:
        waiting, ended = threading.Event(), threading.Event()

        def hang() -> str:  # does not read, so that it cannot react to the client
            waiting.set()
            ended.wait()
            return LOST

        self.patch("tally_sdk._api.ATTEMPT_TIMEOUT_MAX", 3600)
        client = self.client(self.node(hang, tls=tls), ca_file=self.directory / "ca", timeout=3600)
        with ThreadPoolExecutor(1) as thread:
            values = thread.submit(list, client.watch("g"))
            try:
                self.assertTrue(waiting.wait(PATIENCE))
                client.close()
                self.assertEqual(values.result(PATIENCE), [])
            finally:
                ended.set()


class OverTLS(TLSTest):
    def test_closing_the_client_ends_a_waiting_watch(self) -> None:
        self.check_closing_a_watch(self.certificate("ca"))


class Certificates(TLSTest):
    def setUp(self) -> None:
        super().setUp()
        self.loads = mock.Mock(wraps=_pool.create_urllib3_context)
        self.patch("tally_sdk._pool.create_urllib3_context", self.loads)

    def test_the_cas_are_loaded_once_in_each_process(self) -> None:
        tls, ca = self.certificate("ca"), str(self.directory / "ca")
        for options, environment in [({"ca_file": ca}, {}), ({}, {"SSL_CERT_FILE": ca})]:
            self.loads.reset_mock()
            nodes = self.node(Response(502, b""), tls=tls), self.node(Together(), tls=tls)
            client = self.client(*nodes, **options)
            # A real fork could hang, because the servers' threads take OpenSSL's global locks.
            for loads, pid in enumerate((os.getpid(), os.getpid() + 1), start=1):
                with mock.patch.dict(os.environ, environment), mock.patch("os.getpid", return_value=pid):
                    self.assertEqual((burst(client), self.loads.call_count), ([1] * THREADS, loads))

    def test_an_intermediate_ca_is_trusted(self) -> None:
        self.assert_intermediate_ca_is_trusted()

    def test_a_new_connection_uses_a_replaced_ca_file(self) -> None:
        step = SUCCESS.with_header("Connection", "close")
        old, new = (self.node(step, tls=self.certificate(name)) for name in ("ca", "next"))
        ca = self.directory / "ca"
        to_old, to_new = self.client(old, ca_file=ca), self.client(new, ca_file=ca)
        self.assertEqual(outcome(to_old), 1)
        self.assertRaisesRegex(EndpointError, "certificate verify failed", outcome, to_new)
        (self.directory / "next").replace(ca)
        self.assertEqual(outcome(to_new), 1)
        self.assertRaisesRegex(EndpointError, "certificate verify failed", outcome, to_old)

    def test_only_the_ca_file_is_trusted_although_urllib3_has_default_cas(self) -> None:
        node = self.node(SUCCESS, tls=self.certificate("system"))
        self.certificate("ca")
        as_in_debian = functools.partialmethod(urllib3.HTTPSConnectionPool.__init__, ca_certs=str(self.directory / "system"))
        self.patch("urllib3.HTTPSConnectionPool.__init__", as_in_debian)
        client = self.client(node, ca_file=self.directory / "ca")
        self.assertRaisesRegex(EndpointError, "certificate verify failed", outcome, client)

    def test_a_write_is_refused_while_the_ca_file_is_missing(self) -> None:
        client = self.client(self.node(SUCCESS, tls=self.certificate("ca")), ca_file=self.directory / "ca", timeout=0.01)
        (self.directory / "ca").unlink()
        self.assertEqual(outcome(client), "Refused unreachable")


class UnderPyOpenSSL(TLSTest):
    def setUp(self) -> None:
        super().setUp()
        pyopenssl.inject_into_urllib3()
        self.addCleanup(pyopenssl.extract_from_urllib3)
        self.tls, self.ca = self.certificate("ca"), str(self.directory / "ca")

    def test_a_client_connects_more_than_once(self) -> None:
        nodes = self.node(Response(502, b""), tls=self.tls), self.node(SUCCESS, tls=self.tls)
        for options, environment in [({"ca_file": self.ca}, {}), ({}, {"SSL_CERT_FILE": self.ca})]:
            with self.subTest(options), mock.patch.dict(os.environ, environment):
                self.assertEqual(outcome(self.client(*nodes, **options)), 1)

    def test_an_unknown_ca_is_rejected(self) -> None:
        node = self.node(SUCCESS, tls=self.tls)
        self.assertEqual((outcome(self.client(node, timeout=0.3)), node.requests), ("Refused unreachable", []))

    def test_closing_the_client_ends_a_waiting_watch(self) -> None:
        self.check_closing_a_watch(self.tls)


@unittest.skipUnless(urllib3.__version__.startswith("1."), "HTTPretty does not support current versions of urllib3")
class UnderHTTPretty(ScriptedTest):
    def setUp(self) -> None:
        httpretty.enable(allow_net_connect=False)
        self.addCleanup(httpretty.reset)
        self.addCleanup(httpretty.disable)

    def test_calls_receive_the_faked_response(self) -> None:
        for url in ("http://127.0.0.1:8101", "https://localhost"):
            with self.subTest(url):
                httpretty.register_uri("POST", url + "/v1/batch", json.dumps(SUCCESS.body))
                client = self.client(url)
                self.assertEqual([outcome(client), outcome(client)], [1, 1])

    def test_a_client_can_be_closed_during_a_watch(self) -> None:
        client = self.client("http://127.0.0.1:8101")

        def close(_request: object, _url: str, headers: dict) -> tuple[int, dict, str]:
            client.close()
            return 200, headers, json.dumps(events("a").body)

        httpretty.register_uri("POST", "http://127.0.0.1:8101/v1/watch", close)
        self.assertEqual(list(client.watch("g")), [])


class UnderGreenThreads(unittest.TestCase):
    """Repeats the tests of connections in another process, because these libraries cannot undo their patches."""

    def repeat_after(self, patch: str) -> None:
        names = [f"test_connections.{case.__name__}" for case in (Addresses, Idle, OverTLS, Certificates)]
        program = f"{patch}; import unittest; unittest.main(None)"
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
        command = [sys.executable, "-c", program, *names, "test_watch.Closing"]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=10 * PATIENCE, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_eventlet(self) -> None:
        self.repeat_after("import eventlet; eventlet.monkey_patch()")

    def test_gevent(self) -> None:
        self.repeat_after("from gevent import monkey; monkey.patch_all()")


class Patched(ScriptedTest):
    def test_a_tracer_can_add_a_header(self) -> None:
        urlopen = urllib3.HTTPConnectionPool.urlopen

        def traced(*arguments: Any, **options: Any) -> Any:  # passes headers by name, as OpenTelemetry does
            return urlopen(*arguments, **{**options, "headers": {**options.get("headers", {}), "traceparent": "t"}})

        self.patch("urllib3.HTTPConnectionPool.urlopen", traced)
        node = self.node(SUCCESS)
        self.assertEqual(outcome(self.client(node, token="a")), 1)
        self.assertEqual(header(node, "traceparent") + header(node, "Authorization"), ["t", "Bearer a"])

    def test_a_call_ends_although_the_clocks_are_frozen(self) -> None:
        for name in ("time", "time_ns", "monotonic", "monotonic_ns", "perf_counter"):  # as freezegun does
            self.patch(f"time.{name}", mock.Mock(return_value=getattr(time, name)()))
        for endpoint in (self.closed_port(), self.node(HANG)):
            attempts = mock.Mock(side_effect=["token"] * 20)  # raises if the call does not end
            with self.assertRaisesRegex(Refused, "unreachable"):
                self.client(endpoint, token=attempts, timeout=0.1).get("g")
