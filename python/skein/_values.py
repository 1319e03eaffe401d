"""Values that the worker and the client share, and their JSON form."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from ._errors import NonRetryableError

Line = dict[str, Any]
Attributes = Mapping[str, str | int | float | bool | None]


@dataclass(frozen=True)
class Backoff:
    """The pauses between a step's attempts. They double from `initial_ms` (default: 1,000) to `max_ms` (default: 60,000)."""

    initial_ms: int | None = None
    max_ms: int | None = None


@dataclass(frozen=True)
class Cost:
    """The most that a step is expected to spend."""

    tokens: int = 0
    usd: float = 0


@dataclass(frozen=True)
class Authorization:
    """The decision on a tool call. It is true if the call is allowed."""

    allowed: bool
    reason: str | None = None

    def __bool__(self) -> bool:
        return self.allowed


class CallbackAddress:
    """A single-use address for a webhook."""

    def __init__(self, made: Line) -> None:
        self.token: str = made["token"]
        """For `Client.callback`, if the application has a route of its own."""
        self._made = made

    @property
    def url(self) -> str:
        """Where a service posts. Raises `NonRetryableError` if the fleet has no address."""
        if self._made["url"] is None:
            raise NonRetryableError(self._made["urlProblem"])
        return str(self._made["url"])


def present(**fields: Any) -> Line:
    """The fields that are not None."""
    return {name: value for name, value in fields.items() if value is not None}


def epoch_ms(time: datetime | int | None) -> int | None:
    return math.ceil(time.timestamp() * 1000) if isinstance(time, datetime) else time


def step_options(
    max_attempts: int | None, backoff: Backoff | None, timeout_ms: float | None, reserve: Cost | None, ledger: bool
) -> Line:
    return present(
        maxAttempts=max_attempts,
        backoff=None if backoff is None else present(initialMs=backoff.initial_ms, maxMs=backoff.max_ms),
        timeoutMs=timeout_ms,
        reserve=None if reserve is None else {"tokens": reserve.tokens, "usd": reserve.usd},
        ledger=ledger or None,
    )


def send_options(delay_ms: float | None, at: datetime | int | None, priority: int | None, attributes: Attributes | None) -> Line:
    return present(
        delayMs=delay_ms, at=epoch_ms(at), priority=priority, attributes=None if attributes is None else {**attributes}
    )
