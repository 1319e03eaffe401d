"""The context of an `async def` handler. All such handlers of a worker share one event loop."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from datetime import datetime
from typing import Any, TypeVar, overload

from ._async_attempt import AsyncAttempt
from ._attempt import ShouldRetry
from ._values import Attributes, Authorization, Backoff, CallbackAddress, Cost, Line, epoch_ms, send_options, step_options

T = TypeVar("T")
Pending = Coroutine[Any, Any, T]


class AsyncCallback(CallbackAddress):
    """What `AsyncContext.callback` returns."""

    def __init__(self, made: Line, wait: Callable[[], Pending[Any]]) -> None:
        super().__init__(made)
        self._wait = wait

    def result(self) -> Pending[Any]:
        """Waits durably for the data that is posted. None at the deadline."""
        return self._wait()


class AsyncContext(AsyncAttempt):
    """The second argument of an `async def` handler, with the methods of `Context`.

    An operation starts when its method is called, and several can be open at once, as with `asyncio.gather`.
    """

    @overload
    def step(
        self,
        name: str,
        function: Callable[[str], Awaitable[T]],
        *,
        max_attempts: int | None = None,
        backoff: Backoff | None = None,
        should_retry: ShouldRetry | None = None,
        timeout_ms: float | None = None,
        reserve: Cost | None = None,
        ledger: bool = False,
    ) -> Pending[T]: ...

    @overload
    def step(
        self,
        name: str,
        function: Callable[[str], T],
        *,
        max_attempts: int | None = None,
        backoff: Backoff | None = None,
        should_retry: ShouldRetry | None = None,
        timeout_ms: float | None = None,
        reserve: Cost | None = None,
        ledger: bool = False,
    ) -> Pending[T]: ...

    def step(
        self,
        name: str,
        function: Callable[[str], Any],
        *,
        max_attempts: int | None = None,
        backoff: Backoff | None = None,
        should_retry: ShouldRetry | None = None,
        timeout_ms: float | None = None,
        reserve: Cost | None = None,
        ledger: bool = False,
    ) -> Pending[Any]:
        """Calls and awaits `function(idempotency_key)` unless its result is already stored.

        The function runs on the event loop, so move blocking work into `asyncio.to_thread`. It is cancelled at `timeout_ms`.
        An exception for which `should_retry` returns False is final, like a `NonRetryableError`.
        Raises `StepError` if the function raises and the step has no attempts left.
        """
        options = step_options(max_attempts, backoff, timeout_ms, reserve, ledger) | self._retry_fields(should_retry)
        return self._value("step", self._start("step", {"name": name, **options}, function, should_retry))

    def sleep(self, ms: float | datetime) -> Pending[None]:
        """Waits for a number of milliseconds or until a time, across restarts."""
        return self._ask("sleep", {"until": epoch_ms(ms)} if isinstance(ms, datetime) else {"ms": ms})

    def current_time(self) -> Pending[int]:
        """The time in milliseconds since the epoch. It is stored, so a replay gets the same."""
        return self._ask("time", {})

    def wait_for_signal(self, name: str, timeout_ms: float | None = None) -> Pending[Any]:
        """The signal's data, or None at the deadline. A wait that is cancelled leaves its signal to the next one."""
        return self._ask("signal", {"name": name, "timeoutMs": timeout_ms})

    def call(self, contract: str, data: Any) -> Pending[Any]:
        """Calls another agent. Raises `MessageFailedError`, `MessageCancelledError` or `DeadlockError`."""
        return self._ask("call", {"contract": contract, "data": data})

    def call_all(self, contract: str, items: Iterable[Any], *, concurrency: int | None = None) -> Pending[list[Any]]:
        """Makes one call for each item, in parallel, and returns the results in the same order."""
        return self._ask("call-all", {"contract": contract, "data": list(items), "concurrency": concurrency})

    def start(
        self,
        contract: str,
        data: Any,
        *,
        delay_ms: float | None = None,
        at: datetime | int | None = None,
        priority: int | None = None,
        attributes: Attributes | None = None,
    ) -> Pending[str]:
        """Starts a detached child, which outlives this message, and returns its id."""
        started = self._ask("start", {"contract": contract, "data": data, **send_options(delay_ms, at, priority, attributes)})
        return _converted(started, lambda child: child["id"])

    def callback(self, timeout_ms: float | None = None) -> Pending[AsyncCallback]:
        """Creates a single-use URL. Its `result()` is None if nothing was posted within `timeout_ms`."""

        def convert(made: Line) -> AsyncCallback:
            # It is requested at once, so that its reply keeps its place among the others.
            reply = self._start("callback-result", {"token": made["token"]})
            return AsyncCallback(made, lambda: self._value("callback-result", asyncio.shield(reply)))

        return _converted(self._ask("callback", {"timeoutMs": timeout_ms}), convert)

    def authorize(self, tool: str, input: Any, *, approval: str | None = None) -> Pending[Authorization]:
        """Puts a tool call to the fleet's policy. With `approval`, the reason, it waits durably for a person."""
        decided = self._ask("authorize", {"tool": tool, "input": input, "approval": approval})
        return _converted(decided, lambda decision: Authorization(decision["allowed"], decision.get("reason")))

    def write(self, chunk: Any) -> Pending[None]:
        """Appends to the message's stream. A step that is repeated replaces its chunks. Waits while the buffer is full."""
        return self._publish("write", chunk)

    def set_status(self, status: Any) -> Pending[None]:
        """Publishes a value that clients can read while the handler runs or waits."""
        return self._publish("status", status)

    def set_attributes(self, attributes: Attributes) -> Pending[None]:
        """Sets searchable attributes of the message. None removes one."""
        return self._publish("attributes", {**attributes})

    def recall(self, query: str, **filters: Any) -> Pending[list[Line]]:
        """Searches the fleet's memory. `filters` are those of a recall, such as `tags` and `limit`."""
        return self._ask("recall", {"query": {"text": query, **filters} if filters else query})

    def revise(self, memory_id: str, text: str | None = None, **fields: Any) -> Pending[None]:
        """Replaces the text or other fields of a recalled memory."""
        change = fields if text is None else {"text": text, **fields}
        return self._ask("revise", {"memory": memory_id, "change": change})

    def forget(self, memory_id: str) -> Pending[bool]:
        """Erases a recalled memory. False if there is none; fails if a copy had to be kept."""
        return self._ask("forget", {"memory": memory_id})

    def verify(self, memory_id: str, holds: bool, check: str) -> Pending[None]:
        """Confirms or refutes another agent's memory, which changes the trust in its author. `check` says how it was checked."""
        return self._ask("verify", {"memory": memory_id, "holds": holds, "check": check})

    def flag(self, name: str, key: str | None = None) -> Pending[Any]:
        """Reads a feature flag. The value is stored, so a replay gets the same."""
        return self._ask("flag", {"name": name, "key": key})

    def patched(self, name: str) -> Pending[bool]:
        """Marks a change of the handler: False for a message that passed this point under the earlier code."""
        return self._ask("patched", {"name": name})


async def _converted(pending: Awaitable[Any], convert: Callable[[Any], T]) -> T:
    return convert(await pending)
