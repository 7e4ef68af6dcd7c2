"""Keeps the CA certificates for all connections of a client, because loading them is slow."""

import os
import ssl
import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from ._errors import EndpointError


@dataclass
class Loaded:
    lock: threading.Lock = field(default_factory=threading.Lock)  # threads often connect all at once
    context: ssl.SSLContext | None = None
    versions: object = None  # of the files from which context was loaded


class Trust:
    """The CAs in ca_file, or those of the system if it is None."""

    def __init__(self, ca_file: str | None) -> None:
        if ca_file:
            check_ca_file(ca_file)
        self._ca_file = ca_file
        # After a fork, the parent's lock and the locks inside its context could stay locked.
        self._by_process: dict[int, Loaded] = {}

    def context(self, new_context: Callable[[], ssl.SSLContext]) -> ssl.SSLContext:
        """Loads the CAs again only if their files have changed, so that they can be rotated."""
        paths = [self._ca_file] if self._ca_file else system_paths()
        versions = [file_version(path) for path in paths if path]
        loaded = self._by_process.setdefault(os.getpid(), Loaded())
        with loaded.lock:
            # pyOpenSSL forbids changing a context after its first use, and urllib3 changes it for each connection.
            if not isinstance(loaded.context, ssl.SSLContext) or loaded.versions != versions:
                loaded.context, loaded.versions = self._load(new_context()), versions
            return loaded.context

    def _load(self, context: ssl.SSLContext) -> ssl.SSLContext:
        if hasattr(context, "verify_flags"):  # pyOpenSSL's has none
            context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # trusts an intermediate CA, as the tally command does
        if self._ca_file:
            context.load_verify_locations(self._ca_file)
        elif hasattr(context, "load_default_certs"):
            context.load_default_certs()
        else:  # pyOpenSSL
            context.set_default_verify_paths()
        return context


def system_paths() -> list[str]:
    paths = ssl.get_default_verify_paths()
    return [paths.cafile, paths.capath]


def file_version(path: str) -> tuple[int, ...]:
    status = os.stat(path)
    return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def check_ca_file(ca_file: str) -> None:
    try:
        ssl.create_default_context(cafile=ca_file)
    except OSError as error:
        raise EndpointError(f"cannot read CA certificates from {ca_file}: {error}") from error
