"""What the connections of one remote member share."""

import asyncio
import logging
import ssl
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any

from ._errors import MemberError
from ._keys import KeyStore
from ._member_commits import CommitLog
from ._member_context import ActionContext, AnswerContext, describe_failure, invoke
from ._member_spending import SpendOutbox
from ._values import Line

Token = str | Callable[[], str | Awaitable[str]]
Prepare = Callable[[Any, ActionContext], object]
Conclude = Callable[[Any, Any, ActionContext], object]
Answer = Callable[[Any, AnswerContext], object]
OnError = Callable[[MemberError], object]

_log = logging.getLogger("skein")


@dataclass(frozen=True, repr=False)
class MemberOptions:
    urls: list[str]
    token: Token | None
    join: Line
    prepare: Prepare | None
    commit: Conclude | None
    abort: Conclude | None
    answer: Answer | None
    on_error: OnError | None
    timeout_ms: float
    ssl_context: ssl.SSLContext | None


class MemberState:
    def __init__(self, options: MemberOptions, keys: KeyStore) -> None:
        self.options = options
        self.keys = keys
        self.spending = SpendOutbox()
        self.commits = CommitLog(keys)
        self.tasks: set[asyncio.Task[None]] = set()
        self._changed = asyncio.Event()

    def start(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        """The event loop alone would not keep the task alive."""
        task = asyncio.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    def notify(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    async def until(self, condition: Callable[[], bool]) -> None:
        """Checks `condition` after each `notify`."""
        while not condition():
            await self._changed.wait()

    def report(self, error: MemberError) -> None:
        if self.options.on_error is None:
            _log.warning("skein: %s", error)
        else:
            self.start(_call_on_error(self.options.on_error, error))


async def _call_on_error(on_error: OnError, error: MemberError) -> None:
    if (raised := (await invoke(on_error, error))[1]) is not None:
        _log.warning("skein: on_error failed: %s", describe_failure(raised)["error"])
