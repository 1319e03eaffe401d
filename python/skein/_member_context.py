"""What the functions of a remote member receive, and how they are called."""

import asyncio
import inspect
import math
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import copy_context
from typing import Any, Literal, NoReturn, get_args

from ._errors import MemberError
from ._member_commits import operation_key
from ._member_spending import SpendOutbox
from ._values import Line

ConflictType = Literal["CONTEXT_DIVERGENCE", "DATA_CONTRADICTION", "TEMPORAL_PARADOX", "CAPABILITY_MISMATCH", "HASH_MISMATCH"]

Outcome = tuple[Any, BaseException | None]
"""What a function has returned, or what it has raised."""

_ERROR_CHARS_MAX = 4000


class AnswerContext:
    """One member's part in a gather."""

    def __init__(self, member: str, request: Line, spending: SpendOutbox) -> None:
        self.member = member
        self.contract: str = request["contract"]
        self.idempotency_key: str = operation_key(request["id"])
        self.cancelled = threading.Event()
        """Set when the work is no longer wanted, as after a halt or at the end of the lease."""
        self._operation: str = request["id"]
        self._ticket: str = request.get("ticket", "")
        self._spending = spending

    def spend(self, tokens: int = 0, usd: float = 0) -> None:
        """Counts against the fleet's budgets, once, even if the connection is lost."""
        if not (isinstance(tokens, int) and isinstance(usd, int | float) and tokens >= 0 and 0 <= usd < math.inf):
            raise ValueError(f"spend: tokens must be an integer and usd a number, both at least 0, got {tokens!r} and {usd!r}")
        self._spending.add(self._operation, self._ticket, tokens, usd)


class ActionContext(AnswerContext):
    """One member's part in a coordinated action."""

    def __init__(self, member: str, request: Line, spending: SpendOutbox, local_time: Callable[[], float | None]) -> None:
        super().__init__(member, request, spending)
        self._local_time = local_time

    @property
    def at(self) -> float | None:
        """The target time on this machine's clock, in milliseconds since the epoch, or None if it is not chosen yet."""
        return self._local_time()

    def conflict(self, detail: str, type: ConflictType = "DATA_CONTRADICTION") -> NoReturn:
        """Fails this part, and quarantines the member until it is healed."""
        if type not in get_args(ConflictType):
            raise ValueError(f"conflict: type must be one of {', '.join(get_args(ConflictType))}, got {type!r}")
        raise _ConflictError(detail, type)


class _ConflictError(MemberError):
    def __init__(self, detail: str, type: ConflictType) -> None:
        super().__init__(detail, "conflict")
        self.type = type


def describe_failure(error: BaseException) -> Line:
    """The fields of a `failed` line."""
    try:
        text = str(error)
    except Exception:
        text = "the exception cannot be printed"
    if len(text) > _ERROR_CHARS_MAX:
        text = f"{text[:_ERROR_CHARS_MAX]}... ({len(text)} characters in all)"
    if isinstance(error, _ConflictError):
        return {"error": text, "conflict": error.type}
    return {"error": f"{type(error).__name__}: {text}"}


def is_async(function: Callable[..., Any]) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)


async def invoke(function: Callable[..., Any], *args: Any, in_thread: bool | None = None) -> Outcome:
    """Calls a plain function in a thread of its own, and an `async def` function in this task.

    Cancelling the task interrupts only an `async def` function, so that what a thread returns is never lost. A caller that
    must see the cancellation uses `asyncio.shield`.
    """
    try:
        if not is_async(function) if in_thread is None else in_thread:
            value, error = await _run_thread(lambda: function(*args))
        else:
            value, error = function(*args), None
        return (await value if inspect.isawaitable(value) else value), error
    except KeyboardInterrupt:
        raise
    except BaseException as raised:
        return None, raised


async def _run_thread(function: Callable[[], Any]) -> Outcome:
    outcome: Future[Outcome] = Future()

    def run() -> None:
        try:
            outcome.set_result((function(), None))
        except BaseException as error:
            outcome.set_result((None, error))

    threading.Thread(target=copy_context().run, args=(run,), daemon=True).start()
    done = asyncio.wrap_future(outcome)
    try:
        return await asyncio.shield(done)
    except asyncio.CancelledError:
        return await asyncio.shield(done)
