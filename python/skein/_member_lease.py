"""A remote member's lease, and its estimate of the node's clock. Both are kept on the monotonic clock."""

import asyncio
import math
import time
from collections import deque
from collections.abc import Callable

from ._values import Line

_DRIFT = 0.0002
_SAMPLES_KEPT = 8


def monotonic_ms() -> float:
    return time.perf_counter() * 1000


def wall_ms() -> float:
    return time.time() * 1000


class Lease:
    def __init__(self, request_ping: Callable[[], None]) -> None:
        self.pongs = 0
        self.until = -math.inf
        """When the lease ends, on the monotonic clock."""
        self._request_ping = request_ping
        self._pings: dict[float, float] = {}
        """The wall clock minus the monotonic one, by the time at which an unanswered ping was sent."""
        self._samples: deque[tuple[float, float, float]] = deque(maxlen=_SAMPLES_KEPT)
        self._offset_ms = self._wall_offset_ms = 0.0
        self._renewed: asyncio.Event | None = None

    def ping(self) -> Line:
        sent = monotonic_ms()
        wall_offset_ms = self._pings[sent] = wall_ms() - sent
        if not self._samples:
            return {"type": "ping", "sent": sent}
        bound_ms, offset_ms = self._best_sample(sent)
        measured = {"roundTripMs": self._samples[-1][1], "offsetMs": wall_offset_ms - offset_ms, "boundMs": bound_ms}
        return {"type": "ping", "sent": sent, **measured}

    def pong(self, line: Line) -> None:
        now, sent = monotonic_ms(), line["sent"]
        if (wall_offset_ms := self._pings.pop(sent, None)) is None:
            return
        self.pongs += 1
        self._samples.append((now, now - sent, line["at"] - (sent + now) / 2))
        self._offset_ms = self._best_sample(now)[1]
        if line["leaseMs"] > 0:
            self.until, self._wall_offset_ms = sent + line["leaseMs"] * (1 - _DRIFT), wall_offset_ms
            self._wake()

    def is_valid(self) -> bool:
        return max(monotonic_ms(), wall_ms() - self._wall_offset_ms) < self.until

    async def confirm(self) -> bool:
        """Whether the lease is valid. If only the wall clock denies it, the device may have slept, so it waits for a renewal."""
        while not self.is_valid():
            if monotonic_ms() >= self.until:
                return False
            if self._renewed is None:
                self._renewed = asyncio.Event()
                self._request_ping()
            await self._renewed.wait()
        return True

    def end(self) -> None:
        self.until = -math.inf
        self._wake()

    def node_time(self) -> float:
        return monotonic_ms() + self._offset_ms

    def _best_sample(self, now: float) -> tuple[float, float]:
        """Its error and its offset."""
        return min((round_trip / 2 + (now - taken) * _DRIFT, offset) for taken, round_trip, offset in self._samples)

    def _wake(self) -> None:
        if self._renewed is not None:
            self._renewed.set()
        self._renewed = None
