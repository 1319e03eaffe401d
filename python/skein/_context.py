"""The context of a synchronous handler, which runs in a thread of its own."""

import inspect
import queue
import threading
from collections.abc import Callable, Iterable
from contextvars import copy_context
from datetime import datetime
from typing import Any, TypeVar, cast

from ._attempt import Attempt, ShouldRetry, StepRun, current_run, reply_value
from ._errors import Cancelled, NonRetryableError
from ._values import Attributes, Authorization, Backoff, CallbackAddress, Cost, Line, epoch_ms, send_options, step_options

T = TypeVar("T")


class Callback(CallbackAddress):
    """What `Context.callback` returns."""

    def __init__(self, made: Line, wait: Callable[[], Any]) -> None:
        super().__init__(made)
        self._wait = wait

    def result(self) -> Any:
        """Waits durably for the data that is posted. None at the deadline."""
        return self._wait()


class Context(Attempt):
    """The second argument of a synchronous handler. Its operations run one after the other, in the handler's thread."""

    def __init__(self, line: Line, write: Callable[[Line], None]) -> None:
        super().__init__(line, write)
        self._inboxes: dict[int, queue.SimpleQueue[Line | None]] = {}
        self._open_callbacks: set[str] = set()
        self._thread: threading.Thread | None = None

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
    ) -> T:
        """Calls `function(idempotency_key)` unless its result is already stored, and returns the result as it is stored.

        The result is JSON, or has dataclasses and Pydantic models, which keep their classes.
        With `timeout_ms` the function runs in another thread, which should stop once `ctx.cancelled` is set.
        An exception for which `should_retry` returns False is final, like a `NonRetryableError`.
        Raises `StepError` if the function raises and the step has no attempts left.
        """
        options = step_options(max_attempts, backoff, timeout_ms, reserve, ledger) | self._retry_fields(should_retry)
        if options:
            self._require_revision("a step with options")
        latest: threading.Thread | None = None

        def receive(line: Line) -> None:
            nonlocal latest
            if line["type"] == "abort":
                self._abort_run(line, name, should_retry)
                return
            run = self._begin_run(name, line, should_retry)
            if run.cancelled.is_set():
                self._end_run(run, error=Cancelled())
            elif timeout_ms is None:
                self._run_step(run, function, Exception)
            else:
                latest = threading.Thread(
                    target=copy_context().run, args=(self._run_step, run, function, BaseException), daemon=True
                )
                latest.start()

        try:
            return cast(T, self._ask("step", {"name": name, **options}, receive))
        except Cancelled:
            # The attempt lasts as long as its step, so that the fleet kills a worker whose step ignores a halt.
            if latest is not None and any(not run.is_aborted for run in list(self._runs.values())):
                latest.join()
            raise

    def sleep(self, ms: float | datetime) -> None:
        """Waits for a number of milliseconds or until a time, across restarts."""
        self._ask("sleep", {"until": epoch_ms(ms)} if isinstance(ms, datetime) else {"ms": ms})

    def current_time(self) -> int:
        """The time in milliseconds since the epoch. It is stored, so a replay gets the same."""
        return cast(int, self._ask("time", {}))

    def wait_for_signal(self, name: str, timeout_ms: float | None = None) -> Any:
        """The signal's data, or None at the deadline."""
        return self._ask("signal", {"name": name, "timeoutMs": timeout_ms})

    def call(self, contract: str, data: Any) -> Any:
        """Calls another agent. Raises `MessageFailedError`, `MessageCancelledError` or `DeadlockError`."""
        return self._ask("call", {"contract": contract, "data": data})

    def call_all(self, contract: str, items: Iterable[Any], *, concurrency: int | None = None) -> list[Any]:
        """Makes one call for each item, in parallel, and returns the results in the same order."""
        return cast(list[Any], self._ask("call-all", {"contract": contract, "data": list(items), "concurrency": concurrency}))

    def start(
        self,
        contract: str,
        data: Any,
        *,
        delay_ms: float | None = None,
        at: datetime | int | None = None,
        priority: int | None = None,
        attributes: Attributes | None = None,
    ) -> str:
        """Starts a detached child, which outlives this message, and returns its id."""
        options = send_options(delay_ms, at, priority, attributes)
        return cast(str, self._ask("start", {"contract": contract, "data": data, **options})["id"])

    def callback(self, timeout_ms: float | None = None) -> Callback:
        """Creates a single-use URL. Its `result()` is None if nothing was posted within `timeout_ms`."""
        made = self._ask("callback", {"timeoutMs": timeout_ms})
        self._open_callbacks.add(made["token"])

        def wait() -> Any:
            data = self._ask("callback-result", {"token": made["token"]})
            self._open_callbacks.discard(made["token"])
            return data

        return Callback(made, wait)

    def authorize(self, tool: str, input: Any, *, approval: str | None = None) -> Authorization:
        """Puts a tool call to the fleet's policy. With `approval`, the reason, it waits durably for a person."""
        decision = self._ask("authorize", {"tool": tool, "input": input, "approval": approval})
        return Authorization(decision["allowed"], decision.get("reason"))

    def write(self, chunk: Any) -> None:
        """Appends to the message's stream. A step that is repeated replaces its chunks. Blocks while the buffer is full."""
        self._publish("write", chunk)

    def set_status(self, status: Any) -> None:
        """Publishes a value that clients can read while the handler runs or waits."""
        self._publish("status", status)

    def set_attributes(self, attributes: Attributes) -> None:
        """Sets searchable attributes of the message. None removes one."""
        self._publish("attributes", {**attributes})

    def recall(self, query: str, **filters: Any) -> list[Line]:
        """Searches the fleet's memory. `filters` are those of a recall, such as `tags` and `limit`."""
        return cast(list[Line], self._ask("recall", {"query": {"text": query, **filters} if filters else query}))

    def revise(self, memory_id: str, text: str | None = None, **fields: Any) -> None:
        """Replaces the text or other fields of a recalled memory."""
        change = fields if text is None else {"text": text, **fields}
        self._ask("revise", {"memory": memory_id, "change": change})

    def forget(self, memory_id: str) -> bool:
        """Erases a recalled memory. False if there is none; fails if a copy had to be kept."""
        return cast(bool, self._ask("forget", {"memory": memory_id}))

    def verify(self, memory_id: str, holds: bool, check: str) -> None:
        """Confirms or refutes another agent's memory, which changes the trust in its author. `check` says how it was checked."""
        self._ask("verify", {"memory": memory_id, "holds": holds, "check": check})

    def flag(self, name: str, key: str | None = None) -> Any:
        """Reads a feature flag. The value is stored, so a replay gets the same."""
        return self._ask("flag", {"name": name, "key": key})

    def patched(self, name: str) -> bool:
        """Marks a change of the handler: False for a message that passed this point under the earlier code."""
        return cast(bool, self._ask("patched", {"name": name}))

    def _handle(self, handler: Callable[[Any, "Context"], object], data: Any) -> None:
        self._thread = threading.current_thread()
        current_run.set(None)
        try:
            result = _refuse_coroutine(handler(data, self), "the handler")
        except BaseException as error:
            self._end(error=error)
        else:
            self._end(result)

    def _run_step(self, run: StepRun, function: Callable[[str], object], caught: type[BaseException]) -> None:
        previous = current_run.set(run)
        try:
            value = _refuse_coroutine(function(run.idempotency_key), f'the function of step "{run.name}"')
        except caught as error:
            self._end_run(run, error=error)
        else:
            self._end_run(run, value)
        finally:
            current_run.reset(previous)

    def _publish(self, kind: str, value: Any) -> None:
        if self.cancelled.is_set():
            raise Cancelled()
        is_alone = threading.current_thread() is self._thread and not self._open_callbacks
        self._ask(kind, {"value": value, "run": self._publishing_run(), "alone": is_alone})

    def _ask(self, kind: str, fields: Line, on_step_line: Callable[[Line], None] | None = None) -> Any:
        self._check(kind)
        is_sequential = threading.current_thread() is self._thread and current_run.get(None) is None
        request = next(self._requests)
        inbox = self._inboxes[request] = queue.SimpleQueue()
        try:
            if self._cancelled.is_set():
                raise Cancelled()
            self._send(kind, request=request, sequential=is_sequential, **fields)
            while (line := inbox.get()) is not None:
                if line["type"] == "reply":
                    return reply_value(kind, line)
                if line["type"] in ("run", "abort") and on_step_line is not None:
                    on_step_line(line)
            raise Cancelled()
        finally:
            del self._inboxes[request]

    def _receive(self, line: Line) -> None:
        if line["type"] == "cancel":
            self._cancel()
        elif (inbox := self._inboxes.get(line.get("request", 0))) is not None:
            inbox.put(line)

    def _cancel(self) -> None:
        super()._cancel()
        for inbox in list(self._inboxes.values()):
            inbox.put(None)


def _refuse_coroutine(value: object, what: str) -> object:
    if not inspect.iscoroutine(value):
        return value
    value.close()
    raise NonRetryableError(f"{what} returned a coroutine: declare the handler that is passed to serve() with `async def`")
