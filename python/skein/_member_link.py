"""Keeps one `Session` with some node open until the members leave."""

import asyncio
import itertools
import random
from contextlib import suppress

from ._errors import MemberError
from ._member_context import describe_failure, invoke
from ._member_lease import monotonic_ms
from ._member_session import Session
from ._member_state import MemberState

_RETRY_S_MIN, _RETRY_S_MAX = 0.25, 10
_STABLE_MS = 10_000
"""The backoff starts again only after a connection has lasted this long, so that two clients with one name do not spin."""
_PERMANENT = {"unauthenticated", "token-expired", "forbidden", "name-taken", "invalid-line", "key-mismatch", "key-revoked"}
"""The refusals that the first connection does not retry."""


class Link:
    def __init__(self, state: MemberState) -> None:
        self._state = state
        self._sessions: list[Session] = []
        """Includes disconnected sessions that still have work under their lease."""
        self._has_joined = self._has_left = False
        self._last_error: MemberError | None = None
        self._fatal_error: MemberError | None = None
        self._leaving: asyncio.Task[None] | None = None
        self._connecting = state.start(self._keep_connected())

    @property
    def is_connected(self) -> bool:
        return any(session.is_joined for session in self._sessions)

    async def join(self) -> None:
        timeout_ms = self._state.options.timeout_ms
        try:
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._state.until(lambda: self._has_joined or self._has_left), timeout_ms / 1000)
            if self._has_joined:
                return
            if self._has_left:
                raise self._fatal_error or MemberError("the members left before they had joined", "closed")
            cause = "" if self._last_error is None else f": {self._last_error}"
            raise MemberError(f"no node admitted the members within {timeout_ms} ms{cause}", "not-running")
        except BaseException:
            await self.leave()
            raise

    async def wait(self) -> None:
        await self._state.until(lambda: self._has_left)
        if self._fatal_error is not None:
            raise self._fatal_error

    async def rotate_key(self) -> None:
        if self._leaving is not None:
            raise MemberError("the members have left", "closed")
        if (error := (await asyncio.shield(invoke(self._state.keys.rotate)))[1]) is not None:
            raise error
        for session in self._sessions:
            session.present_key()
        await self._state.until(lambda: self._has_left or any(session.has_current_key for session in self._sessions))
        if self._has_left:
            raise MemberError("the members left before a node had accepted their new key", "closed")

    def begin_leaving(self) -> None:
        if self._leaving is None:
            self._leaving = self._state.start(self._leave())
            self._connecting.cancel()

    async def leave(self) -> None:
        self.begin_leaving()
        await self._state.until(lambda: self._has_left)

    async def _leave(self) -> None:
        await asyncio.gather(*(session.leave() for session in self._sessions))
        if self._state.spending.close():
            self._state.report(MemberError("the members left before a node had confirmed what they spent", "lost"))
        self._has_left = True
        self._state.notify()

    async def _keep_connected(self) -> None:
        urls, failures = self._state.options.urls, 0
        for url in itertools.cycle(urls):
            error, lasted_ms = await self._run_session(url)
            if self._has_joined and str(error) != str(self._last_error):
                self._state.report(error)
            if error.code == "key-revoked" or (not self._has_joined and error.code in _PERMANENT):
                self._fatal_error = error
                self.begin_leaving()
                return
            self._last_error = error
            failures = 1 if lasted_ms >= _STABLE_MS else failures + 1
            rounds = (failures - 1) // len(urls)  # the delay grows once per round of all nodes
            await asyncio.sleep(min(_RETRY_S_MAX, _RETRY_S_MIN * 2 ** min(rounds, 16)) * random.random())

    async def _run_session(self, url: str) -> tuple[MemberError, float]:
        """Returns why the connection has ended, and for how long it had members."""
        source = self._state.options.token
        token, problem = await asyncio.shield(invoke(source)) if callable(source) else (source, None)
        if callable(source) and problem is None and not isinstance(token, str):
            problem = TypeError("the token function must return a string")
        problem = problem or (await asyncio.shield(invoke(self._state.keys.reload)))[1]
        problem = problem or (await asyncio.shield(invoke(self._state.commits.reload)))[1]
        if problem is not None:
            return MemberError(f"no connection was made: {describe_failure(problem)['error']}", "unavailable"), 0
        session = Session(url, token, self._state)
        self._sessions = [*(one for one in self._sessions if not one.is_finished), session]
        await self._state.until(lambda: session.joined_at is not None or session.error is not None)
        if session.joined_at is not None:
            self._has_joined, self._last_error = True, None
            self._state.notify()
        await self._state.until(lambda: session.error is not None)
        assert session.error is not None
        return session.error, 0 if session.joined_at is None else monotonic_ms() - session.joined_at
