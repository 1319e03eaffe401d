"""The worker process: reads the fleet's lines and runs a handler for each message. See design/formats/agent-protocol.md."""

import asyncio
import inspect
import json
import os
import sys
import threading
from collections.abc import Awaitable, Callable
from typing import Any, TextIO

from ._async_context import AsyncContext
from ._attempt import Attempt
from ._context import Context
from ._keys import KeyPath, KeyStore, require_packages, sign_result
from ._values import Line


def serve(
    handler: Callable[[Any, Context], object] | Callable[[Any, AsyncContext], Awaitable[object]], *, key: KeyPath | None = None
) -> None:
    """Calls `handler(data, ctx)` for each message until the fleet closes. What it returns is the result.

    A synchronous handler runs in a thread for each message, and an `async def` handler in a task. With `key`, the
    results are signed with the key in that file, which is created on first use.
    """
    if key is not None:
        require_packages("signing results", "cryptography")
    _Worker(handler, None if key is None else KeyStore(key)).serve()


class _Worker:
    def __init__(self, handler: Callable[[Any, Any], Any], keys: KeyStore | None) -> None:
        self._handler = handler
        self._keys = keys
        self._output = _take_standard_output()
        self._lock = threading.Lock()
        self._running: dict[str, Attempt] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        if inspect.iscoroutinefunction(handler) or inspect.iscoroutinefunction(type(handler).__call__):
            self._loop = asyncio.new_event_loop()
            threading.Thread(target=_run_loop, args=(self._loop,), daemon=True).start()

    def serve(self) -> None:
        for text in sys.stdin.buffer:
            line = json.loads(text)
            if line["type"] == "message":
                self._start(line)
            elif (attempt := self._running.get(line["id"])) is not None:
                attempt._receive(line)

    def _start(self, line: Line) -> None:
        def write(reply: Line) -> None:
            # A simulation, or a fleet of an earlier version, asks for no signature.
            if reply["type"] == "done" and self._keys is not None and "salt" in line:
                reply = {"type": "done", "id": reply["id"], **sign_result(self._keys, line, reply["result"])}
            self._write(reply)

        if self._loop is None:
            ctx = self._running[line["id"]] = Context(line, write)
            threading.Thread(target=ctx._handle, args=(self._handler, line["data"]), daemon=True).start()
        else:
            async_ctx = self._running[line["id"]] = AsyncContext(line, write, self._loop)
            asyncio.run_coroutine_threadsafe(async_ctx._handle(self._handler, line["data"]), self._loop)

    def _write(self, line: Line) -> None:
        text = json.dumps(line, allow_nan=False)
        with self._lock:
            print(text, file=self._output, flush=True)
        if line["type"] in ("done", "error"):
            del self._running[line["id"]]


def _run_loop(loop: asyncio.AbstractEventLoop) -> None:
    asyncio.set_event_loop(loop)
    try:
        loop.run_forever()
    except BaseException as error:
        # A task has called sys.exit(). Without its loop the worker would accept messages and never handle them.
        print(f"the worker's event loop was stopped by {error!r}", file=sys.stderr, flush=True)
    os._exit(1)


def _take_standard_output() -> TextIO:
    """Keeps standard output for the protocol, and sends print() and the output of subprocesses to standard error."""
    output = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    sys.stdout.flush()
    sys.stdout = sys.stderr
    return output
