"""A client for one fleet, over the HTTP API. See docs/guides/http-api.md."""

import json
import math
import os
import re
import ssl
import time
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal
from urllib.parse import quote

from ._errors import ApiError, MessageCancelledError, NotFoundError, ResultTimeoutError, message_failed
from ._http import Transport
from ._stream import Stream
from ._values import Attributes, Line, present, send_options

_WAIT_S_MAX = 25
_PAGE_ITEMS = 500


@dataclass(frozen=True)
class Description:
    """A message as it is now. `name` is the id that its sender chose."""

    id: str
    name: str | None
    type: str | None
    state: Literal["delayed", "queued", "running", "waiting", "completed", "failed", "cancelled"]
    status: Any
    attributes: dict[str, str | int | float | bool]
    waits_for: list[Line]
    error: str | None


@dataclass(frozen=True)
class Approval:
    """A message or tool call that waits for a person. `correlation` is the id of the input that it goes back to."""

    id: str
    reason: str
    type: str
    data: Any
    message_id: str
    correlation: str
    requested_at: str


@dataclass(frozen=True)
class Output:
    """An output of the fleet. Pass `number` as `after` to continue behind it."""

    number: int
    id: str
    type: str
    time: str
    correlation: str
    data: Any


class Client:
    """Talks to the fleet `fleet` at `url`, the address of `skein up --listen`. It holds no connection, and threads can share it.

    `token` defaults to `SKEIN_API_TOKEN`. While the server or the fleet is down, a request is repeated for up to `retry_ms`, and
    then raises `UnavailableError`. A refused request raises `ApiError`.
    """

    def __init__(
        self,
        url: str,
        fleet: str,
        *,
        token: str | None = None,
        retry_ms: float = 60_000,
        ssl_context: ssl.SSLContext | None = None,
    ) -> None:
        token = os.environ.get("SKEIN_API_TOKEN", "") if token is None else token
        self._http = Transport(url, token.strip(), retry_ms, ssl_context)
        self._fleet = fleet
        self._path = f"/fleets/{_segment(fleet)}"

    def send(
        self,
        contract: str,
        data: Any,
        *,
        id: str | None = None,
        key: str | None = None,
        attributes: Attributes | None = None,
        delay_ms: float | None = None,
        at: datetime | int | None = None,
        priority: int | None = None,
        traceparent: str | None = None,
        tracestate: str | None = None,
    ) -> str:
        """Sends a message, and returns its id once it is durable.

        A repeat with the same `id` or idempotency `key` is a duplicate. Without either, the client's own retries share a new key.
        """
        body = {"contract": contract, "data": data, **present(id=id), **send_options(delay_ms, at, priority, attributes)}
        trace = present(traceparent=traceparent, tracestate=tracestate)
        return str(self._post_once(f"{self._path}/messages", body, _key_for(id, key), trace)["id"])

    def call(
        self,
        contract: str,
        data: Any,
        *,
        id: str | None = None,
        key: str | None = None,
        attributes: Attributes | None = None,
        delay_ms: float | None = None,
        at: datetime | int | None = None,
        priority: int | None = None,
        traceparent: str | None = None,
        tracestate: str | None = None,
        timeout_ms: float | None = None,
    ) -> Any:
        """`send`, and then `result`."""
        key = _key_for(id, key)
        sent = self.send(
            contract,
            data,
            id=id,
            key=key,
            attributes=attributes,
            delay_ms=delay_ms,
            at=at,
            priority=priority,
            traceparent=traceparent,
            tracestate=tracestate,
        )
        try:
            return self.result(sent, timeout_ms=timeout_ms)
        except ApiError as error:
            error.may_have_applied = True
            error.key = key
            raise

    def result(self, id: str, *, timeout_ms: float | None = None) -> Any:
        """Waits for a message's result. Raises `MessageFailedError`, `MessageCancelledError` or `ResultTimeoutError`."""
        deadline = math.inf if timeout_ms is None else time.monotonic() + timeout_ms / 1000
        while True:
            left_s = max(0, deadline - time.monotonic())
            wait = f"{min(left_s, _WAIT_S_MAX):.3f}"
            outcome = self._http.request("GET", f"{self._message(id)}/result", retry_ms=left_s * 1000, wait=wait)
            if outcome["state"] == "completed":
                return outcome.get("result")
            if outcome["state"] == "failed":
                raise message_failed(0, outcome["error"]["message"], outcome["error"]["reason"])
            if outcome["state"] == "cancelled":
                raise MessageCancelledError(0, outcome["error"]["message"], "cancelled")
            if time.monotonic() >= deadline:
                raise ResultTimeoutError(f"message {id} has not ended within {timeout_ms} ms", id)

    def signal(self, id: str, name: str, data: Any = None, *, key: str | None = None) -> bool:
        """Answers `ctx.wait_for_signal`; an early signal is kept. Without `data` the handler gets `{}`.

        Returns False if the message has ended or does not exist. A repeat with the same `key` is a duplicate.
        """
        path = f"{self._message(id)}/signals/{_segment(name)}"
        try:
            self._post_once(path, present(data=data), str(uuid.uuid4()) if key is None else key, {})
        except ApiError as error:
            if error.code != "not-open":
                raise
            return False
        return True

    def cancel(self, id: str) -> bool:
        """Cancels a message and the work that it has caused. Returns False if it has ended or does not exist."""
        try:
            self._http.request("POST", f"{self._message(id)}/cancel")
        except ApiError as error:
            if error.code != "not-open":
                raise
            return error.may_have_applied and self.describe(id).state == "cancelled"
        return True

    def describe(self, id: str) -> Description:
        """The state, status and attributes of a message. Raises `NotFoundError`."""
        return _description(self._http.request("GET", self._message(id)))

    def find(self, attributes: Attributes, *, state: str | None = None) -> Iterator[Description]:
        """The open and recently finished messages that have all these attributes, newest first. Put the rarest first."""
        wanted, cursor = json.dumps({**attributes}, allow_nan=False), None
        while True:
            page = self._http.request("GET", f"{self._path}/search", attributes=wanted, state=state, cursor=cursor)
            yield from map(_description, page["items"])
            if (cursor := page["next"]) is None:
                return

    def stream(self, id: str, *, after: str | None = None, agent: str | None = None) -> Stream:
        """What the message's handler writes, from the start or after a cursor. `agent` selects one of several handlers."""
        path = f"{self._message(id)}/stream"
        return Stream(lambda: self._http.events(path, after, agent=agent))

    def callback(self, token: str, data: Any = None) -> bool:
        """Completes a handler's `ctx.callback`. Without `data` the handler gets `{}`.

        Returns False if the token is unknown or used. Raises `NotFoundError` if a try whose response was lost may have used it.
        """
        try:
            self._http.request("POST", f"{self._path}/callbacks/{_segment(token)}", data)
        except NotFoundError as error:
            if error.may_have_applied:
                raise
            return False
        return True

    def approvals(self) -> list[Approval]:
        """What waits for approval, oldest first."""
        found: list[Approval] = []
        cursor = None
        while True:
            page = self._http.request("GET", "/approvals", fleet=self._fleet, limit=_PAGE_ITEMS, cursor=cursor)
            if page["unreadable"]:
                raise ApiError(f"the list of approvals is incomplete: {page['unreadable']}", 200, "unreadable")
            for listed in page["items"]:
                one = listed if "data" in listed else self._http.request("GET", f"/approvals/{_segment(listed['id'])}")
                fields = ("id", "reason", "type", "data", "messageId", "correlation", "requestedAt")
                found.append(Approval(*(one[name] for name in fields)))
            if (cursor := page["next"]) is None:
                return found

    def approve(self, approval_id: str, comment: str | None = None) -> None:
        """Releases what waits. Raises `ApiError` with the code `not-waiting` if it was already decided."""
        self._http.request("POST", f"/approvals/{_segment(approval_id)}/approve", present(comment=comment))

    def reject(self, approval_id: str, comment: str, *, tell_user: bool = False) -> None:
        """Refuses what waits, for the reason `comment`. The end user sees it only with `tell_user`. Raises like `approve`."""
        told = {"tellUser": True} if tell_user else {}
        self._http.request("POST", f"/approvals/{_segment(approval_id)}/reject", {"comment": comment, **told})

    def outputs(self, *, after: int | None = None, contracts: Sequence[str] = ()) -> Iterator[Output]:
        """Follows the fleet's outputs without end, each once. `after=0` starts at the earliest, and None at the next."""
        for _, one in self._http.events(f"{self._path}/outputs", after=after, contract=contracts):
            yield Output(one["number"], one["id"], one["type"], one["time"], one["correlation"], one["data"])

    def _message(self, id: str) -> str:
        return f"{self._path}/messages/{_segment(id)}"

    def _post_once(self, path: str, body: Line, key: str | None, headers: dict[str, str]) -> Any:
        if isinstance(key, _DefaultKey):
            body = {**body, "defaultKey": key}
        elif key is not None:
            if not re.fullmatch(r"[ -~]+", key):
                raise ValueError(f"an idempotency key must be printable ASCII, but is {key!r}")
            headers = {**headers, "Idempotency-Key": f'"{key}"'}  # the quotes keep spaces at its ends
        try:
            return self._http.request("POST", path, body, headers=headers)
        except ApiError as error:
            error.key = key
            raise


def _description(one: Line) -> Description:
    fields = (one["type"], one["state"], one["status"], one["attributes"], one["waitsFor"])
    return Description(one["id"], one.get("name"), *fields, one.get("error"))


class _DefaultKey(str):
    """A key that the client made for its retries. The idempotency field of a contract takes precedence over it."""


def _key_for(id: str | None, key: str | None) -> str | None:
    return _DefaultKey(uuid.uuid4()) if id is None and key is None else key


def _segment(word: str) -> str:
    if word in ("", ".", ".."):
        raise ValueError(f"{word!r} cannot be part of a URL's path")
    return quote(word, safe="")
