"""Runs an `async def` handler so that a replay takes the same path, however its tasks are interleaved.

Replies are handed over one at a time, in the fleet's order, and the handler settles in between. Once it has settled and no
reply is left, the fleet is told that it may suspend the message.
"""

import asyncio
import inspect
import json
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Coroutine
from contextvars import Context, copy_context
from dataclasses import dataclass
from typing import Any

from ._attempt import Attempt, ShouldRetry, StepRun, current_run, reply_value
from ._errors import NonRetryableError
from ._values import Line

_SETTLE_ITERATIONS = 32
"""asyncio cannot tell when tasks have nothing left to do. A result takes about two iterations for each nested task."""

_NAME_FIELDS = {"step": "name", "signal": "name", "flag": "name", "call": "contract", "call-all": "contract", "start": "contract"}
_NAMED_BY_KIND = frozenset({"time", "recall", "revise", "forget", "verify", "callback"})


@dataclass(eq=False)
class _Request:
    kind: str
    fields: Line
    reply: "asyncio.Future[Line]"
    function: Callable[[str], Any] | None
    context: Context
    label: str | None
    should_retry: ShouldRetry | None

    @property
    def is_in_step(self) -> bool:
        return self.fields.get("run") is not None

    @property
    def is_operation(self) -> bool:
        """Whether the fleet stores its result."""
        return not (self.is_in_step or self.fields.get("alone"))


class AsyncAttempt(Attempt):
    def __init__(self, line: Line, write: Callable[[Line], None], loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(line, write)
        self._loop = loop
        self._root: asyncio.Task[Any] | None = None
        self._open: dict[int, _Request] = {}
        self._open_labels: dict[str, list[_Request]] = defaultdict(list)
        self._operations = 0
        """The open requests whose results the fleet stores."""
        self._unflushed = 0
        """The operations that the handler's own task has started since it last yielded, with no others open."""
        self._writes = 0
        """The other open requests outside steps."""
        self._awaited = 0
        self._replies: deque[Line] = deque()
        self._reply_count = 0
        self._iterations_left = 0
        self._step_tasks: dict[tuple[int, int | None], asyncio.Task[None]] = {}
        self._unclaimed_signals: dict[str, deque[Line]] = defaultdict(deque)

    async def _handle(self, handler: Callable[[Any, Any], Awaitable[object]], data: Any) -> None:
        self._root = asyncio.current_task()
        current_run.set(None)
        result, error = None, None
        try:
            self._require_revision("an async handler")
            self._raise_if_cancelled()
            self._send("concurrent")
            result = await handler(data, self)
        except BaseException as raised:
            error = raised
        self._root = None
        # Steps that run beside a failure are stored first, so that the next attempt does not repeat them.
        if error is not None:
            await self._steps_ended()
        self._end(result, error)
        self._cancel()

    async def _steps_ended(self) -> None:
        while tasks := [task for key, task in self._step_tasks.items() if key in self._runs and not self._runs[key].is_aborted]:
            await asyncio.wait(tasks)

    def _raise_if_cancelled(self) -> None:
        if self.cancelled.is_set():
            raise asyncio.CancelledError()

    def _ask(self, kind: str, fields: Line) -> Coroutine[Any, Any, Any]:
        return self._value(kind, self._start(kind, fields))

    def _publish(self, kind: str, value: Any) -> Coroutine[Any, Any, Any]:
        is_alone = asyncio.current_task() is self._root and self._operations == 0
        run = self._publishing_run()
        return self._value(kind, self._start(kind, {"value": value, "run": run, "alone": is_alone}), is_in_step=run is not None)

    def _start(
        self, kind: str, fields: Line, function: Callable[[str], Any] | None = None, should_retry: ShouldRetry | None = None
    ) -> "asyncio.Future[Line]":
        self._raise_if_cancelled()
        self._check(kind)
        request = _Request(kind, fields, self._loop.create_future(), function, copy_context(), _label(kind, fields), should_retry)
        if not request.is_operation:
            self._send_request(request, is_sequential=False)
            self._writes += not request.is_in_step
        elif kind != "signal" or not self._take_over_signal(request):
            # The result of a callback can arrive before any later operation, which therefore must not be sequential.
            is_own = asyncio.current_task() is self._root and kind != "callback-result"
            self._start_operation(request, is_sequential=is_own and self._operations == self._unflushed)
        return request.reply

    def _start_operation(self, request: _Request, *, is_sequential: bool) -> None:
        label = request.label
        if label is not None and self._open_labels.get(label) and (request.kind == "signal" or not is_sequential):
            raise NonRetryableError(_namesake_problem(request.kind, label))
        self._send_request(request, is_sequential=is_sequential)
        self._operations += 1
        if label is not None:
            self._open_labels[label].append(request)
        if is_sequential:
            if self._unflushed == 0:
                self._loop.call_soon(self._flush)
            self._unflushed += 1
        self._settle()

    def _send_request(self, request: _Request, *, is_sequential: bool) -> None:
        number = next(self._requests)
        self._send(request.kind, request=number, sequential=is_sequential, **request.fields)
        self._open[number] = request

    def _take_over_signal(self, request: _Request) -> bool:
        """Gives a new wait the signal, or the place, of one that was cancelled."""
        if unclaimed := self._unclaimed_signals.get(request.fields["name"]):
            request.reply.set_result(unclaimed.popleft())
            return True
        for earlier in self._open_labels.get(request.label or "", []):
            if earlier.reply.cancelled() and earlier.fields["timeoutMs"] is None and request.fields["timeoutMs"] is None:
                earlier.reply = request.reply
                return True
        return False

    async def _value(self, kind: str, reply: "asyncio.Future[Line]", *, is_in_step: bool = False) -> Any:
        if is_in_step:
            return reply_value(kind, await reply)
        self._awaited += 1
        self._settle()
        try:
            return reply_value(kind, await reply)
        finally:
            self._awaited -= 1

    def _flush(self) -> None:
        self._unflushed = 0
        self._send("flush")

    def _receive(self, line: Line) -> None:
        self._loop.call_soon_threadsafe(self._receive_on_loop, line)

    def _receive_on_loop(self, line: Line) -> None:
        kind = line["type"]
        if self._cancelled.is_set():
            return
        if kind == "cancel":
            self._cancel()
        elif kind == "run":
            self._start_step(line)
        elif kind == "abort":
            request = self._open[line["request"]]
            self._abort_run(line, request.fields["name"], request.should_retry)
            if (task := self._step_tasks.get((line["request"], line["run"]))) is not None:
                task.cancel()
            self._settle()
        elif kind == "reply" and not self._open[line["request"]].is_operation:
            self._deliver(line)
        elif kind == "reply":
            self._replies.append(line)
            if self._iterations_left == 0:
                self._settled()

    def _start_step(self, line: Line) -> None:
        request = self._open[line["request"]]
        run = self._begin_run(request.fields["name"], line, request.should_retry)
        task = request.context.run(self._loop.create_task, self._run_step(run, request.function))
        self._step_tasks[run.request, run.number] = task

        def ended(_: object) -> None:
            del self._step_tasks[run.request, run.number]
            if (run.request, run.number) in self._runs:  # it was cancelled before it began
                self._end_run(run, error=asyncio.CancelledError())
            self._settle()

        task.add_done_callback(ended)

    async def _run_step(self, run: StepRun, function: Any) -> None:
        current_run.set(run)
        try:
            value = function(run.idempotency_key)
            if inspect.isawaitable(value):
                value = await value
        except BaseException as error:
            self._end_run(run, error=error)
        else:
            self._end_run(run, value)

    def _deliver(self, line: Line) -> None:
        request = self._open.pop(line["request"])
        self._reply_count += 1
        if request.is_operation:
            self._operations -= 1
        elif not request.is_in_step:
            self._writes -= 1
        if (label := request.label) is not None:
            self._open_labels[label].remove(request)
            if not self._open_labels[label]:
                del self._open_labels[label]
        if not request.reply.cancelled():
            request.reply.set_result(line)
        elif request.kind == "signal" and line.get("value") is not None:
            self._unclaimed_signals[request.fields["name"]].append(line)
        if not (request.is_in_step and self._has_live_steps()):
            self._settle()

    def _has_live_steps(self) -> bool:
        return any(not run.is_aborted for run in self._runs.values())

    def _settle(self) -> None:
        if self._iterations_left == 0:
            self._loop.call_soon(self._iterate)
        self._iterations_left = _SETTLE_ITERATIONS

    def _iterate(self) -> None:
        self._iterations_left -= 1
        if self._iterations_left > 0:
            self._loop.call_soon(self._iterate)
        else:
            self._settled()

    def _settled(self) -> None:
        if self._cancelled.is_set() or self._writes > 0:
            return
        if self._replies:
            self._deliver(self._replies.popleft())
        elif self._awaited > 0 and self._root is not None and not self._has_live_steps():
            self._send("idle", replies=self._reply_count)

    def _cancel(self) -> None:
        if self._cancelled.is_set():
            return
        super()._cancel()
        for task in [self._root, *self._step_tasks.values()]:
            if task is not None:
                task.cancel()
        for request in self._open.values():
            request.reply.cancel()


def _label(kind: str, fields: Line) -> str | None:
    """What the fleet matches an operation by, if it is not sequential."""
    if kind == "authorize":
        return f'authorize "{fields["tool"]}" with {json.dumps(fields["input"])}'
    if kind in _NAME_FIELDS:
        return f'{kind} "{fields[_NAME_FIELDS[kind]]}"'
    return kind if kind in _NAMED_BY_KIND else None


def _namesake_problem(kind: str, label: str) -> str:
    advice = {
        "signal": "cancel the earlier wait, and use timeout_ms on neither; or wait for one at a time",
        "step": "give each its own name, such as that of its item",
        "call": "use call_all, or start them together in the handler: asyncio.gather(ctx.call(...), ctx.call(...))",
    }.get(kind, "start them together in the handler, or one after the other")
    return f"{label} is started while another is open, so a replay could not tell their results apart: {advice}"
