"""The worker side of Skein's agent protocol, using only the standard library. Copy this file next to your agent.

Each message is handled in a thread of its own. See docs/reference/agent-protocol.md.
"""

from __future__ import annotations

import itertools
import json
import os
import queue
import sys
import threading
import traceback
from typing import Any, Callable, TextIO

Line = dict[str, Any]


class NonRetryableError(Exception):
    """Raise this to make the message a dead letter immediately. Any other exception is retried."""


class RequestError(Exception):
    """A step, call or recall failed."""

    def __init__(self, request: int, message: str, code: str) -> None:
        super().__init__(message)
        self.request = request
        self.code = code


class Cancelled(BaseException):
    """The attempt is over: it waits, timed out or was halted. Let it propagate."""


class Context:
    """The second argument of a handler. Use it from the handler's own thread."""

    def __init__(self, line: Line, write: Callable[[Line], None]) -> None:
        self.contract: str = line["contract"]
        self.message_id: str = line["messageId"]
        self.correlation: str = line["correlation"]
        self.idempotency_key: str = line["idempotencyKey"]
        self.attempt: int = line["attempt"]
        self.now: int = line["now"]
        self.state: Any = line["state"]
        self.cancelled = threading.Event()
        """Set when the attempt is over. Long computations should check it."""
        self._id: str = line["id"]
        self._write = write
        self._inbox: queue.SimpleQueue[Line] = queue.SimpleQueue()
        self._requests = itertools.count(1)

    def emit(self, contract: str, data: Any) -> None:
        self._send("emit", contract=contract, data=data)

    def set_state(self, value: Any) -> None:
        self._send("state", value=value)

    def spend(self, tokens: int = 0, usd: float = 0) -> None:
        self._send("spend", tokens=tokens, usd=usd)

    def learn(self, text: str) -> None:
        self._send("learn", memory={"text": text})

    def recall(self, query: str) -> list[Line]:
        return self._value(self._ask("recall", query=query))

    def flag(self, name: str, key: str | None = None) -> Any:
        return self._value(self._ask("flag", name=name, key=key))

    def call(self, contract: str, data: Any) -> Any:
        return self._value(self._ask("call", contract=contract, data=data))

    def sleep(self, ms: int) -> None:
        self._value(self._ask("sleep", ms=ms))

    def wait_for_signal(self, name: str, timeout_ms: int | None = None) -> Any:
        """The signal's data, or None at the deadline."""
        return self._value(self._ask("signal", name=name, timeoutMs=timeout_ms))

    def step(self, name: str, function: Callable[[str], Any]) -> Any:
        """Calls `function(idempotency_key)` unless its result is already stored, and returns the result."""
        line = self._ask("step", name=name)
        if line["type"] == "run":
            try:
                self._send("step-done", request=line["request"], value=function(line["idempotencyKey"]))
            except Exception as error:
                self._send("step-error", request=line["request"], **_describe(error))
            line = self._receive()
        return self._value(line)

    def _send(self, kind: str, **fields: Any) -> None:
        self._write({"type": kind, "id": self._id, **fields})

    def _ask(self, kind: str, **fields: Any) -> Line:
        self._send(kind, request=next(self._requests), **fields)
        return self._receive()

    def _receive(self) -> Line:
        if not self.cancelled.is_set():
            line = self._inbox.get()
            if line["type"] != "cancel":
                return line
        raise Cancelled()

    @staticmethod
    def _value(line: Line) -> Any:
        if "error" in line:
            raise RequestError(line["request"], line["error"]["message"], line["error"]["code"])
        return line["value"]


def serve(handler: Callable[[Any, Context], Any]) -> None:
    """Calls `handler(data, ctx)` for each message until the fleet closes. What it returns is the result."""
    output = _take_standard_output()
    lock = threading.Lock()
    running: dict[str, Context] = {}

    def write(line: Line) -> None:
        text = json.dumps(line, allow_nan=False)
        with lock:
            print(text, file=output, flush=True)

    def run(data: Any, ctx: Context) -> None:
        try:
            ctx._send("done", result=handler(data, ctx))
        except Cancelled:
            ctx._send("error", message="cancelled")
        except RequestError as error:
            ctx._send("error", request=error.request, message=str(error))
        except BaseException as error:
            ctx._send("error", **_describe(error))
        finally:
            del running[ctx._id]

    for text in sys.stdin.buffer:
        line = json.loads(text)
        if line["type"] == "message":
            ctx = running[line["id"]] = Context(line, write)
            threading.Thread(target=run, args=(line["data"], ctx), daemon=True).start()
        elif (ctx := running.get(line["id"])) is not None:
            if line["type"] == "cancel":
                ctx.cancelled.set()
            ctx._inbox.put(line)


def _describe(error: BaseException) -> Line:
    if isinstance(error, NonRetryableError):
        return {"message": str(error), "retryable": False}
    traceback.print_exc()
    return {"message": f"{type(error).__name__}: {error}"}


def _take_standard_output() -> TextIO:
    """Keeps standard output for the protocol, and sends print() and the output of subprocesses to standard error."""
    output = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    sys.stdout.flush()
    sys.stdout = sys.stderr
    return output
