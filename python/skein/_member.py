"""Remote members of a fleet's mesh, for blocking and for asyncio programs. See docs/reference/mesh.md#remote-members."""

import asyncio
import concurrent.futures
import re
import ssl
import threading
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from urllib.parse import urlsplit

from ._errors import MemberError
from ._keys import KeyPath, KeyStore, require_packages
from ._member_link import Link
from ._member_state import Answer, Conclude, MemberOptions, MemberState, OnError, Prepare, Token

_PATH = "/api/v1/members/connect"


class _BaseMember:
    def __init__(
        self,
        url: str | Sequence[str],
        *,
        token: Token | None = None,
        members: Sequence[str],
        key: KeyPath | None = None,
        labels: Mapping[str, str] | None = None,
        actions: Sequence[str] = (),
        prepare: Prepare | None = None,
        commit: Conclude | None = None,
        abort: Conclude | None = None,
        offers: Sequence[str] = (),
        answer: Answer | None = None,
        idempotent: bool = False,
        timeout_ms: float = 30_000,
        on_error: OnError | None = None,
        ssl_context: ssl.SSLContext | None = None,
    ) -> None:
        """`key` is the path of the file with the members' key, which is created on first use. `actions` require it.

        The functions are `prepare(payload, ctx)`, `commit(payload, prepared, ctx)`, `abort(payload, prepared, ctx)` and
        `answer(payload, ctx)`. A plain one gets a thread for each call, and an `async def` one a task.
        """
        require_packages("a remote member", "websockets", "cryptography")
        urls = [_endpoint_url(one) for one in _strings("url", [url] if isinstance(url, str) else url)]
        lists = {"members": members, "actions": actions, "offers": offers}
        join = {name: _strings(name, value) for name, value in lists.items()}
        if not urls or not members:
            raise ValueError("url and members must not be empty")
        if repeated := [name for name, count in Counter(members).items() if count > 1]:
            raise ValueError(f"members has the name {repeated[0]} twice")
        if token is None and key is None:
            raise TypeError("token is required, unless key is one that a token has enrolled")
        if not isinstance(token, str | None) and not callable(token):
            raise TypeError("token must be a string or a function")
        for name, function in {
            "prepare": prepare,
            "commit": commit,
            "abort": abort,
            "answer": answer,
            "on_error": on_error,
        }.items():
            if function is not None and not callable(function):
                raise TypeError(f"{name} must be a function")
        if bool(actions) != (commit is not None):
            raise ValueError("actions and commit require each other")
        if actions and key is None:
            raise ValueError("actions require key, a file path: commit ids are stored beside it, so that a restart repeats none")
        if bool(offers) != (answer is not None):
            raise ValueError("offers and answer require each other")
        if not timeout_ms >= 0:
            raise ValueError(f"timeout_ms must be at least 0, got {timeout_ms}")
        labels = {**(labels or {})}
        _strings("the names and values of labels", [*labels, *labels.values()])
        line = {"type": "join", **join, "labels": labels, "idempotent": bool(idempotent)}
        self._options = MemberOptions(urls, token, line, prepare, commit, abort, answer, on_error, timeout_ms, ssl_context)
        self._keys = KeyStore(key)
        self._link: Link | None = None

    @property
    def is_connected(self) -> bool:
        """False while the members reconnect, and after they have left."""
        return self._link is not None and self._link.is_connected

    @property
    def public_key(self) -> str:
        """The key that the members sign with, in base 64."""
        return self._keys.current.public_key

    def _require_new(self) -> None:
        if self._link is not None:
            raise MemberError("connect was already called: create another member", "closed")

    def _require_link(self) -> Link:
        if self._link is None:
            raise MemberError("the members have not joined: call connect first", "closed")
        return self._link


class AsyncMember(_BaseMember):
    """Like `Member`, on the caller's event loop. Blocking that loop delays commits, and can end the lease."""

    async def connect(self) -> None:
        """Returns once the members have joined. Raises `MemberError` if they are refused, or after `timeout_ms`."""
        self._require_new()
        self._link = Link(MemberState(self._options, self._keys))
        await self._link.join()

    async def wait(self) -> None:
        """Returns when the members have left. Raises `MemberError` if their key was revoked."""
        await self._require_link().wait()

    async def rotate_key(self) -> None:
        """Replaces the key, as happens by itself every 30 days. Returns once a node has registered the new one."""
        await self._require_link().rotate_key()

    async def leave(self) -> None:
        """Aborts what has not begun to commit, and disconnects."""
        if self._link is not None:
            await self._link.leave()

    async def __aenter__(self) -> "AsyncMember":
        await self.connect()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.leave()


class Member(_BaseMember):
    """One or many members of a fleet's mesh, over a WebSocket to any node. A background thread keeps them connected.

    with Member(url, token=token, members=["a"], key="a.key", actions=["edge.intent.switch.v1"], commit=switch) as member:
        member.wait()
    """

    def connect(self) -> None:
        """Returns once the members have joined. Raises `MemberError` if they are refused, or after `timeout_ms`."""
        self._require_new()
        started: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._joined: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._left: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._thread = threading.Thread(target=asyncio.run, args=(self._run(started),), name="skein-member", daemon=True)
        self._thread.start()
        try:
            started.result()
            self._joined.result()
        except BaseException:
            self.leave()
            raise

    def wait(self) -> None:
        """Returns when the members have left. Raises `MemberError` if their key was revoked."""
        self._require_other_thread()
        self._left.result()

    def rotate_key(self) -> None:
        """Replaces the key, as happens by itself every 30 days. Returns once a node has registered the new one."""
        link = self._require_other_thread()
        if not self._left.done():
            rotated = asyncio.run_coroutine_threadsafe(link.rotate_key(), self._loop)
            concurrent.futures.wait([rotated, self._left], return_when=concurrent.futures.FIRST_COMPLETED)
            if rotated.done():
                return rotated.result()
        raise MemberError("the members have left", "closed")

    def leave(self) -> None:
        """Aborts what has not begun to commit, and disconnects."""
        if self._link is None:
            return
        with suppress(RuntimeError):  # the loop has ended
            self._loop.call_soon_threadsafe(self._link.begin_leaving)
        if threading.current_thread() is not self._thread:
            self._left.exception()

    def __enter__(self) -> "Member":
        self.connect()
        return self

    def __exit__(self, *_: object) -> None:
        self.leave()

    def _require_other_thread(self) -> Link:
        link = self._require_link()
        if threading.current_thread() is self._thread:
            raise RuntimeError("this call would block the member's own event loop: use asyncio.to_thread")
        return link

    async def _run(self, started: "concurrent.futures.Future[None]") -> None:
        self._loop, state = asyncio.get_running_loop(), MemberState(self._options, self._keys)
        link = self._link = Link(state)
        started.set_result(None)
        for step, outcome in ((link.join, self._joined), (link.wait, self._left)):
            try:
                await step()
                outcome.set_result(None)
            except Exception as error:
                outcome.set_exception(error)
        while state.tasks:  # ending the loop would cancel a commit that is still running
            await asyncio.wait(state.tasks)


def _strings(name: str, value: Sequence[str]) -> list[str]:
    if isinstance(value, str) or not isinstance(value, Sequence) or not all(isinstance(item, str) for item in value):
        raise TypeError(f"{name} must be a list of strings")
    return [*value]


def _endpoint_url(text: str) -> str:
    url = urlsplit(text)
    is_plain = url.hostname and url.port != 0 and not ("@" in url.netloc or url.query or url.fragment)
    if url.scheme not in ("http", "https", "ws", "wss") or not is_plain:
        raise ValueError("url must be like https://fleet.example.com, without a login or a query")
    is_secure = url.scheme in ("https", "wss")
    if not is_secure and not re.fullmatch(r"localhost|::1|127(\.(25[0-5]|2[0-4][0-9]|1?[0-9]?[0-9])){3}", url.hostname or ""):
        raise ValueError(f"{url.scheme}://{url.netloc} would send the token unencrypted: use https:// or wss://")
    return f"{'wss' if is_secure else 'ws'}://{url.netloc}{url.path.rstrip('/').removesuffix(_PATH)}{_PATH}"
