"""Requests to the HTTP API, with retries, and server-sent events that resume after a disconnect."""

import http.client
import json
import random
import re
import ssl
import time
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlencode, urlsplit

from ._errors import ApiError, NotFoundError, UnavailableError
from ._values import Line

_SILENCE_S = 45
"""The server answers within 30 s or asks for a wait of at most that, and an idle stream has a heartbeat every 15 s."""
_PAUSE_S = 0.05
_PAUSE_S_MAX = 2
_TRANSIENT_STATUSES = frozenset({408, 429, 502, 503, 504})
_EXCERPT_BYTES = 200


class Transport:
    def __init__(self, url: str, token: str, retry_ms: float, ssl_context: ssl.SSLContext | None) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.username or parts.query or parts.fragment:
            raise ValueError("url must be like http://127.0.0.1:4100, without a login, a query or a fragment")
        if not re.fullmatch(r"[!-~]+", token):
            raise ValueError("pass the token in .skein/api.token as `token`, or set SKEIN_API_TOKEN")
        self._url = url
        self._is_secure = parts.scheme == "https"
        self._host, self._port = parts.hostname, parts.port or (443 if self._is_secure else 80)
        self._base = f"{parts.path.rstrip('/')}/api/v1"
        self._token = token
        self._retry_ms = retry_ms
        self._ssl_context = ssl_context

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        headers: Mapping[str, str] | None = None,
        retry_ms: float | None = None,
        **query: Any,
    ) -> Any:
        """Repeats the same bytes while the server is unavailable, so the request must be idempotent."""
        content = None if body is None else json.dumps(body, allow_nan=False, ensure_ascii=False).encode()
        retries = _Retries(self._retry_ms if retry_ms is None else min(retry_ms, self._retry_ms))
        may_have_applied = False
        while True:
            try:
                with self._open(method, path, query, headers or {}, content) as response:
                    return _parse(response.read(), response.status)
            except ApiError as error:
                may_have_applied = error.may_have_applied = may_have_applied or error.may_have_applied
                retries.pause_or_raise(error)

    def events(self, path: str, cursor: str | None = None, **query: Any) -> Generator[tuple[str, Any], None, None]:
        """The name and data of each event, once, across any number of connections. It ends only with an error."""
        retries = _Retries(self._retry_ms)
        while True:
            headers = {"Accept": "text/event-stream", **({} if cursor is None else {"Last-Event-ID": cursor})}
            try:
                with self._open("GET", path, query, headers) as response:
                    if "text/event-stream" not in response.headers.get("Content-Type", ""):
                        raise ApiError(f"{self._url} did not answer with an event stream", response.status, "invalid-response")
                    for fields in _read_events(response):
                        if fields.get("event") == "problem":
                            raise _problem(json.loads(fields["data"]))
                        # A server that only repeats its position before it fails has not recovered.
                        if fields.keys() != {"id"} or fields["id"] != cursor:
                            retries = _Retries(self._retry_ms)
                        cursor = fields.get("id", cursor)
                        if "data" in fields:
                            yield fields.get("event", "message"), json.loads(fields["data"])
                raise UnavailableError(f"{self._url} closed the stream")
            except ApiError as error:
                retries.pause_or_raise(error)

    @contextmanager
    def _open(
        self, method: str, path: str, query: Line, headers: Mapping[str, str], content: bytes | None = None
    ) -> Iterator[http.client.HTTPResponse]:
        """Follows no redirect, so the token goes to this server only."""
        connection = (
            http.client.HTTPSConnection(self._host, self._port, timeout=_SILENCE_S, context=self._ssl_context)
            if self._is_secure
            else http.client.HTTPConnection(self._host, self._port, timeout=_SILENCE_S)
        )
        parameters = urlencode({name: value for name, value in query.items() if value is not None}, doseq=True)
        typed = {} if content is None else {"Content-Type": "application/json"}
        is_connected = False
        try:
            connection.connect()
            is_connected = True
            try:
                target = f"{self._base}{path}{'?' if parameters else ''}{parameters}"
                connection.request(method, target, content, {"Authorization": f"Bearer {self._token}", **typed, **headers})
            except ConnectionError:
                pass  # a server that refuses a large body stops reading it, and its response says why
            with connection.getresponse() as response:
                if response.status >= 300:
                    raise _refusal(response)
                yield response
        except ssl.SSLCertVerificationError as cause:
            raise ApiError(f"the certificate of {self._url} is not trusted: {cause}", 0, "untrusted") from cause
        except (OSError, http.client.HTTPException) as cause:
            error = UnavailableError(f"no answer from {self._url}: {cause!r}")
            error.may_have_applied = is_connected
            raise error from cause
        finally:
            connection.close()


class _Retries:
    """Exponential backoff with jitter, for a limited time from the first failure."""

    def __init__(self, limit_ms: float) -> None:
        self._limit_s = limit_ms / 1000
        self._deadline: float | None = None
        self._pause_s: float = _PAUSE_S

    def pause_or_raise(self, error: ApiError) -> None:
        if self._deadline is None:
            self._deadline = time.monotonic() + self._limit_s
        left_s = self._deadline - time.monotonic()
        if not isinstance(error, UnavailableError) or left_s <= 0:
            raise error
        time.sleep(min(left_s, self._pause_s * _jitter.uniform(0.5, 1)))
        self._pause_s = min(2 * self._pause_s, _PAUSE_S_MAX)


_jitter = random.Random()  # leaves the caller's seeded sequence alone


def _read_events(response: http.client.HTTPResponse) -> Iterator[dict[str, str]]:
    """The fields of each complete event; none for a heartbeat. An event that a disconnect cuts off is dropped."""
    fields: dict[str, str] = {}
    while (raw := response.readline()).endswith(b"\n"):
        line = raw.decode().removesuffix("\n").removesuffix("\r")
        name, _, value = line.partition(":")
        value = value.removeprefix(" ")
        if line == "":
            yield fields
            fields = {}
        elif name != "":
            fields[name] = f"{fields[name]}\n{value}" if name == "data" and name in fields else value


def _parse(content: bytes, status: int) -> Any:
    try:
        return json.loads(content)
    except ValueError:
        raise ApiError(f"the response is not JSON: {content[:_EXCERPT_BYTES]!r}", status, "invalid-response") from None


def _refusal(response: http.client.HTTPResponse) -> ApiError:
    content = response.read()
    try:
        return _problem({**json.loads(content), "status": response.status})
    except (ValueError, TypeError, KeyError):  # from a proxy
        detail = f"HTTP {response.status}: {content[:_EXCERPT_BYTES].decode(errors='replace')}"
        return _problem({"status": response.status, "code": "invalid-response", "detail": detail})


def _problem(document: Line) -> ApiError:
    """From an RFC 9457 document."""
    status, code = document["status"], document["code"]
    message = "; ".join(part for part in [document["detail"], *document.get("details", []), document.get("next")] if part)
    error = (UnavailableError if status in _TRANSIENT_STATUSES else NotFoundError if status == 404 else ApiError)(
        message, status, code
    )
    error.may_have_applied = status >= 500 and code != "not-running"
    return error
