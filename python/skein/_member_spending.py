"""Keeps what a remote member reports with `ctx.spend` until a node confirms it, also across connections."""

import asyncio
import threading
import uuid
from collections.abc import Callable

from ._errors import MemberError
from ._values import Line

_IN_FLIGHT_MAX = 256
"""A quarter of what a node allows to be unconfirmed."""
_AMOUNT_MAX = 10**15

_Batch = tuple[Line, asyncio.Event]


class SpendOutbox:
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._lock = threading.Lock()
        self._unsent: dict[str, _Batch] = {}
        """The batches that may still grow, by operation."""
        self._sent: dict[str, _Batch] = {}
        """The batches that wait for their confirmation, by key."""
        self._send: Callable[[Line], None] | None = None
        self._is_closed = False

    def add(self, id: str, ticket: str, tokens: int, usd: float) -> None:
        """The only method that other threads may call."""
        with self._lock:
            if self._is_closed:
                raise MemberError("the spending was not recorded, because the members have left", "closed")
            new: Line = {"type": "spend", "id": id, "key": str(uuid.uuid4()), "ticket": ticket, "tokens": 0, "usd": 0}
            line, settled = self._unsent.get(id) or (new, asyncio.Event())
            if max(line["tokens"] + tokens, line["usd"] + usd) > _AMOUNT_MAX:
                raise ValueError(f"spend: the total exceeds {_AMOUNT_MAX}")
            line.update(tokens=line["tokens"] + tokens, usd=line["usd"] + usd)
            self._unsent[id] = line, settled
            self._loop.call_soon_threadsafe(self.flush)

    def connect(self, send: Callable[[Line], None] | None) -> None:
        """Sends the reports over a new connection, first those that the last one did not confirm. None stops sending."""
        self._send = send
        if send is not None:
            for line, _ in self._sent.values():
                send(line)
        self.flush()

    def flush(self) -> None:
        with self._lock:
            while self._unsent and self._send is not None and len(self._sent) < _IN_FLIGHT_MAX:
                line, settled = self._unsent.pop(next(iter(self._unsent)))
                self._sent[line["key"]] = line, settled
                self._send(line)

    def settle(self, key: str) -> None:
        """Called when a node has recorded or refused a report."""
        if (batch := self._sent.pop(key, None)) is not None:
            batch[1].set()
        self.flush()

    async def settled(self, id: str | None = None) -> None:
        """Waits for the reports so far: those of one operation, or all."""
        with self._lock:
            batches = [*self._unsent.values(), *self._sent.values()]
        for line, settled in batches:
            if id in (None, line["id"]):
                await settled.wait()

    def close(self) -> bool:
        """Ends all waits. Returns whether any report is unconfirmed."""
        with self._lock:
            self._is_closed = True
            batches = [*self._unsent.values(), *self._sent.values()]
        for _, settled in batches:
            settled.set()
        return bool(batches)
