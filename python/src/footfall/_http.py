"""Calls of a node's HTTP API, with token, TLS and retries."""

from __future__ import annotations

import ipaddress
import json
import random
import ssl
import time
from collections.abc import Mapping
from datetime import date
from typing import Any
from urllib.parse import urlencode, urlsplit

import urllib3

from footfall._errors import APIError, FootfallError, NotFoundError

JSON = dict[str, Any]

# The statuses after which a call may succeed. A proxy returns 502 while a node restarts.
_TRANSIENT = {429, 502, 503, 504}
_MIN_BACKOFF, _MAX_BACKOFF = 0.04, 1.5  # seconds
_CONNECT_TIMEOUT = 10  # seconds


class Transport:
    """The connections to a node. It is safe for concurrent use."""

    def __init__(self, url: str, token: str | None, ca_file: str | None, timeout: float, retry_timeout: float) -> None:
        if "://" not in url:
            url = ("https://" if ca_file else "http://") + url
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or "@" in parts.netloc or parts.query:
            raise ValueError("url: write http://HOST:PORT or https://HOST:PORT, without credentials or a query")
        if parts.scheme == "http" and ca_file:
            raise ValueError(f"ca_file: a CA needs https://, but the URL is {url}")
        if parts.scheme == "http" and token and not _is_loopback(parts.hostname):
            raise ValueError(f"token: refusing to send it unencrypted to {url}; use https://")
        self._url, self._retry_timeout = url.rstrip("/"), retry_timeout
        # A file with the output of `footfall auth token` has more text after the token.
        words = (token or "").split()
        self._headers = {"Authorization": f"Bearer {words[0]}"} if words else {}
        self._pool = urllib3.PoolManager(
            ssl_context=ssl.create_default_context(cafile=ca_file) if parts.scheme == "https" else None,
            timeout=urllib3.Timeout(connect=_CONNECT_TIMEOUT, read=timeout),
            retries=False,
            maxsize=8,
        )
        # Until the node has answered once, a failed connection means a wrong address, not a restart.
        self._has_answered = False

    def close(self) -> None:
        self._pool.clear()

    def call(
        self, method: str, path: str, query: Mapping[str, object] | None = None, body: bytes | None = None
    ) -> JSON:
        """Returns the JSON of a response. Parameters that are None are left out."""
        url = self._url + path
        if parameters := {name: _format(value) for name, value in (query or {}).items() if value is not None}:
            url += "?" + urlencode(parameters)
        kind = "application/x-ndjson" if path == "/v1/events" else "application/json"
        response = self._send(method, url, {**self._headers, "Content-Type": kind}, body)
        try:
            answer: JSON = json.loads(response.data)
            if response.status == 200 or answer.get("rejected"):  # the caller reports each rejected event
                return answer
            error = answer["error"]
            message, code, field = error["message"], error["code"], error.get("field", "")
        except (ValueError, KeyError, TypeError, AttributeError):
            text = response.data[:200].decode(errors="replace").strip()
            raise APIError(f"{self._url} did not answer as a node: {response.status} {text}", response.status) from None
        if response.status == 401:
            message += "; pass token, or set FOOTFALL_TOKEN"
        raise (NotFoundError if response.status == 404 else APIError)(message, response.status, code, field)

    def _send(self, method: str, url: str, headers: dict[str, str], body: bytes | None) -> urllib3.BaseHTTPResponse:
        """Repeats a request while the node is unavailable, and returns the last response."""
        deadline, backoff = time.monotonic() + self._retry_timeout, _MIN_BACKOFF
        while True:
            delay = backoff * random.uniform(0.7, 1.3)
            try:
                response = self._pool.request(method, url, headers=headers, body=body)
            except urllib3.exceptions.HTTPError as error:
                if not self._has_answered or time.monotonic() + delay > deadline:
                    raise FootfallError(f"no answer from {self._url}: {error}; {_advise(error)}") from error
            else:
                self._has_answered = True
                if (after := response.headers.get("Retry-After", "")).isdigit():
                    delay = max(delay, int(after))
                if response.status not in _TRANSIENT or time.monotonic() + delay > deadline:
                    return response
            time.sleep(delay)
            backoff = min(2 * backoff, _MAX_BACKOFF)


def _advise(error: urllib3.exceptions.HTTPError) -> str:
    if isinstance(error, urllib3.exceptions.SSLError):
        return "check that the node uses TLS, and pass the CA of its certificate as ca_file or in FOOTFALL_CA"
    return "check that a node runs, and that this is its HTTP address (port 8080 by default), not its gRPC address"


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _format(value: object) -> str:
    """Returns a value as a query parameter."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, list | tuple):
        return ",".join(map(_format, value))
    return str(value)
