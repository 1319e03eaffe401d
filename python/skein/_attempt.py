"""What the synchronous and the asynchronous context share: the message, the methods that need no reply, and running steps."""

import inspect
import itertools
import threading
import traceback
from collections.abc import Callable
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, field
from typing import Any

from ._errors import (
    DeadlockError,
    MessageCancelledError,
    NonRetryableError,
    RequestError,
    RetryableError,
    StepError,
    StepTimeoutError,
    message_failed,
)
from ._results import decode_result, encode_result
from ._values import Line, present

PUBLISHING = frozenset({"write", "status", "attributes"})
"""The requests that are allowed inside steps."""

_STACK_CHARS_MAX = 4000
_FIRST_REVISION = frozenset({"emit", "state", "learn", "step", "sleep", "signal", "call", "recall", "flag"})

ShouldRetry = Callable[[Exception], bool]


@dataclass
class StepRun:
    """One try of a step's function."""

    name: str
    request: int
    number: int | None
    idempotency_key: str
    traceparent: str | None
    attempt: int
    should_retry: ShouldRetry | None
    cancelled: threading.Event = field(default_factory=threading.Event)
    is_aborted: bool = False
    """It has timed out, and the fleet no longer waits for it."""


current_run: ContextVar[StepRun | None] = ContextVar("skein_step")
"""None in a handler outside steps, and unset in a thread that has not inherited the handler's context."""


class Attempt:
    """One attempt at a message."""

    def __init__(self, line: Line, write: Callable[[Line], None]) -> None:
        self.contract: str = line["contract"]
        self.message_id: str = line["messageId"]
        self.correlation: str = line["correlation"]
        self.idempotency_key: str = line["idempotencyKey"]
        self._attempt: int = line["attempt"]
        self.now: int = line["now"]
        """When the handler started, in milliseconds since the epoch. See `current_time`."""
        self.state: Any = line["state"]
        """The state of the message's ordering key when the handler started."""
        self._id: str = line["id"]
        self._revision: int = line.get("revision", 1)
        self._traceparent: str | None = line.get("traceparent")
        self._write = write
        self._cancelled = threading.Event()
        self._requests = itertools.count(1)
        self._runs: dict[tuple[int, int | None], StepRun] = {}
        self._failure: Line | None = None

    @property
    def cancelled(self) -> threading.Event:
        """Set when the attempt is over, and inside a step also at its timeout. Long computations should check it."""
        run = self._current_run()
        return self._cancelled if run is None else run.cancelled

    @property
    def traceparent(self) -> str | None:
        """The W3C trace context of the running step, or of the message."""
        run = self._current_run()
        return self._traceparent if run is None else run.traceparent

    @property
    def attempt(self) -> int:
        """The number of this attempt, starting at 1. Inside a step, that step's failed attempts count too."""
        run = current_run.get(None)
        return self._attempt if run is None else self._attempt + run.attempt - 1

    @property
    def step_attempt(self) -> int:
        """The number of the running step's attempt, from 1. It counts the tries in earlier attempts of the handler too."""
        self._require_revision("step_attempt", 3)
        if (run := self._current_run()) is None:
            raise NonRetryableError("step_attempt is only available inside a step")
        return run.attempt

    def emit(self, contract: str, data: Any) -> None:
        """Emits one of the agent's outputs when the handler returns."""
        self._notify("emit", contract=contract, data=data)

    def set_state(self, value: Any) -> None:
        """Sets the state of the ordering key when the handler returns. None deletes it."""
        self._notify("state", value=value)

    def learn(self, text: str, **fields: Any) -> None:
        """Adds to the fleet's memory when the handler returns. `fields` are those of a memory, such as `tags`."""
        self._notify("learn", memory={"text": text, **fields})

    def spend(
        self,
        tokens: int | None = None,
        usd: float = 0,
        *,
        input_tokens: int | None = None,
        output_tokens: int | None = None,
        model: str | None = None,
        provider: str | None = None,
    ) -> None:
        """Counts against the budgets, even if the attempt then fails. Call it in the step that incurs the cost."""
        details = present(tokens=tokens, inputTokens=input_tokens, outputTokens=output_tokens, model=model, provider=provider)
        self._send("spend", usd=usd, run=self._run_number(), **details)

    def _current_run(self) -> StepRun | None:
        try:
            return current_run.get()
        except LookupError:
            # A step's function has started this thread.
            return next(reversed(self._runs.copy().values()), None)

    def _run_number(self) -> int | None:
        run = self._current_run()
        return None if run is None else run.number

    def _publishing_run(self) -> int | None:
        if len(self._runs) > 1 and current_run not in copy_context():
            raise NonRetryableError("the step of this thread is unknown: start the thread with contextvars.copy_context().run")
        return self._run_number()

    def _send(self, kind: str, **fields: Any) -> None:
        self._write({"type": kind, "id": self._id, **fields})

    def _notify(self, kind: str, **fields: Any) -> None:
        self._check(kind)
        self._send(kind, **fields)

    def _require_revision(self, what: str, revision: int = 2) -> None:
        if self._revision < revision:
            raise NonRetryableError(f"{what} needs a newer version of Skein than this fleet runs")

    def _check(self, kind: str) -> None:
        """A stored step does not run again, so whatever it did to the context would be missing from a replay."""
        if kind not in _FIRST_REVISION:
            self._require_revision(kind)
        run = current_run.get(None)
        if run is None or kind in PUBLISHING:
            return
        raise NonRetryableError(f'"{kind}" is used inside step "{run.name}", so a replay would skip it: move it after the step')

    def _retry_fields(self, should_retry: ShouldRetry | None) -> Line:
        if should_retry is None:
            return {}
        if not callable(should_retry) or inspect.iscoroutinefunction(should_retry):
            raise NonRetryableError("should_retry must be a function that is not `async`")
        self._require_revision("should_retry", 3)
        return {"judgesTimeouts": True}

    def _begin_run(self, name: str, line: Line, should_retry: ShouldRetry | None) -> StepRun:
        key, attempt = line["idempotencyKey"], line.get("attempt", 1)
        run = StepRun(name, line["request"], line.get("run"), key, line.get("traceparent"), attempt, should_retry)
        self._runs[run.request, run.number] = run
        if self._cancelled.is_set():
            run.cancelled.set()
        return run

    def _abort_run(self, line: Line, name: str, should_retry: ShouldRetry | None) -> None:
        if (run := self._runs.get((line["request"], line["run"]))) is not None:
            run.is_aborted = True
            run.cancelled.set()
        # The fleet waits for the verdict even if the function has ended meanwhile.
        if should_retry is not None:
            verdict = _judge(name, should_retry, TimeoutError(line["reason"]))
            self._send("timeout-verdict", run=line["run"], retryable=verdict.get("retryable", True))

    def _end_run(self, run: StepRun, value: Any = None, error: BaseException | None = None) -> None:
        del self._runs[run.request, run.number]
        if error is not None:
            details = {"message": "cancelled"} if run.cancelled.is_set() else describe_error(error)
            if run.should_retry is not None and not run.cancelled.is_set() and "retryable" not in details:
                details.update(_judge(run.name, run.should_retry, _first_in_group(error)))
            self._send("step-error", request=run.request, run=run.number, **details)
            return
        try:
            self._send("step-done", request=run.request, run=run.number, value=encode_result(value))
        except (TypeError, ValueError, RecursionError) as problem:
            if run.cancelled.is_set():
                self._send("step-done", request=run.request, run=run.number)
                return
            # The step's work did happen, so the handler must not take it for failed and run a fallback.
            self._failure = {"message": f'the result of step "{run.name}" is not JSON: {problem}', "retryable": False}
            self._cancel()

    def _cancel(self) -> None:
        self._cancelled.set()
        for run in list(self._runs.values()):
            run.cancelled.set()

    def _receive(self, line: Line) -> None:
        """Takes a line from the fleet."""
        raise NotImplementedError

    def _end(self, result: Any = None, error: BaseException | None = None) -> None:
        """Sends the attempt's last line."""
        if self._cancelled.is_set():
            self._send("error", **(self._failure or {"message": "cancelled"}))
        elif error is None:
            try:
                self._send("done", result=result)
            except (TypeError, ValueError, RecursionError) as problem:
                self._send("error", message=f"the handler's result is not JSON: {problem}", retryable=False)
        elif isinstance(cause := _first_in_group(error), RequestError) and cause.request != 0:
            self._send("error", request=cause.request, message=str(cause))
        else:
            self._send("error", **describe_error(error))


def reply_value(kind: str, reply: Line) -> Any:
    """The value of a reply to a request of this kind, or raises its error."""
    if "error" not in reply:
        return decode_result(reply["value"]) if kind == "step" else reply["value"]
    request, details = reply["request"], reply["error"]
    message, code = details["message"], details["code"]
    if kind == "step":
        error_type = details.get("errorType", "")
        error = (StepTimeoutError if error_type == "TimeoutError" else StepError)(request, message, code)
        error.error_type = error_type
        raise error
    if code == "message-failed":
        raise message_failed(request, message, details.get("reason"))
    raise {"cancelled": MessageCancelledError, "deadlock": DeadlockError}.get(code, RequestError)(request, message, code)


def describe_error(raised: BaseException) -> Line:
    error = _first_in_group(raised)
    name = type(error).__name__
    stack = "".join(traceback.format_exception(raised))
    try:
        text = str(error)
    except Exception:
        text = "the exception cannot be printed"
    details = {"errorType": name, "stack": _well_formed(stack[-_STACK_CHARS_MAX:])}
    if isinstance(error, NonRetryableError):
        return {"message": _well_formed(text), "retryable": False, **details}
    traceback.print_exception(raised)
    wait = {"retryAfterMs": error.retry_after_ms} if isinstance(error, RetryableError) and 0 < error.retry_after_ms < 1e13 else {}
    return {"message": _well_formed(f"{name}: {text}"), **details, **wait}


def _judge(step: str, should_retry: ShouldRetry, error: BaseException) -> Line:
    """The fields that make the error of a step final, unless `should_retry` accepts it."""
    try:
        return {} if not isinstance(error, Exception) or should_retry(error) else {"retryable": False}
    except Exception as problem:
        return {"message": f'the should_retry of step "{step}" raised {describe_error(problem)["message"]}', "retryable": False}


def _first_in_group(error: BaseException) -> BaseException:
    """A task group wraps the error that ended it. Python 3.10 lacks the class."""
    while type(error).__name__ in ("ExceptionGroup", "BaseExceptionGroup"):
        error = getattr(error, "exceptions")[0]  # noqa: B009
    return error


def _well_formed(text: str) -> str:
    return text.encode("utf-8", "backslashreplace").decode()
