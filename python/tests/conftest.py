"""Fixtures: real nodes, and a proxy that forces failures."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import urllib3

import footfall

CHECKOUT = Path(__file__).parents[2]
slow = pytest.mark.skipif(os.environ.get("FOOTFALL_HEAVY") != "1", reason="a slow test: make test-all SUITE=python")


@pytest.fixture(autouse=True)
def _clean_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("URL", "NODE", "TOKEN", "CA", "WAREHOUSE"):
        monkeypatch.delenv(f"FOOTFALL_{name}", raising=False)


@contextlib.contextmanager
def run_node(folder: Path, *flags: str) -> Iterator[tuple[str, str]]:
    """Runs a node in a folder, and yields its HTTP and its gRPC address."""
    log = folder / "node.log"
    command = [str(CHECKOUT / "bin" / "footfall-node"), "--node-roles=shards", "--shards=2", *flags]
    command += [f"--{name}-listen=127.0.0.1:0" for name in ("http", "grpc", "cluster")]
    with log.open("w") as out, subprocess.Popen(command, cwd=folder, stdout=out, stderr=out) as node:
        try:
            while not all(found := [re.search(rf"{name}=(127\S+)", log.read_text()) for name in ("http", "grpc")]):
                assert node.poll() is None, log.read_text()
                time.sleep(0.02)
            http, grpc = (match[1] for match in found if match)
            yield http, grpc
        finally:
            node.kill()


@pytest.fixture(scope="session")
def addresses(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, str]]:
    """The HTTP and the gRPC address of a node that all tests share."""
    with run_node(tmp_path_factory.mktemp("node")) as both:
        yield both


@pytest.fixture(scope="session")
def shop(addresses: tuple[str, str]) -> footfall.Client:
    """A client of the shared node."""
    return footfall.Client(addresses[0])


def order(
    customer_id: str, event_id: str, amount: str, day: str = "2026-03-02", product: str = "tea"
) -> footfall.Event:
    lines: list[footfall.Line] = [{"product_id": product, "quantity": 1, "amount": amount}]
    return {"event_id": event_id, "customer_id": customer_id, "time": f"{day}T12:00:00Z", "purchase": {"lines": lines}}


# A fault gets the status and the body of the node's response, and returns others. Status 0 closes the connection.
Fault = Callable[[int, bytes], tuple[int, bytes]]


@pytest.fixture
def faults() -> list[Fault]:
    """The faults that the proxy applies, one to each of the next responses."""
    return []


@pytest.fixture
def proxy(addresses: tuple[str, str], faults: list[Fault]) -> Iterator[str]:
    """The address of a proxy in front of the shared node."""

    class Handler(BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            url = f"http://{addresses[0]}{self.path}"
            response = urllib3.request(self.command, url, body=body, headers=dict(self.headers), timeout=60)
            status, data = faults.pop(0)(response.status, response.data) if faults else (response.status, response.data)
            if status:
                self.send_response_only(status)
                self.end_headers()
                self.wfile.write(data)

        do_GET = do_POST = forward  # noqa: N815 - the server calls these names

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()
