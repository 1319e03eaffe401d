"""Agents for a Skein fleet (`serve`), and a client for its HTTP API (`Client`). See docs/reference/python.md."""

from ._async_context import AsyncCallback, AsyncContext
from ._client import Approval, Client, Description, Output
from ._context import Callback, Context
from ._errors import (
    ApiError,
    Cancelled,
    DeadlockError,
    MessageCancelledError,
    MessageFailedError,
    NonRetryableError,
    NotFoundError,
    RequestError,
    ResultTimeoutError,
    RetryableError,
    SkeinError,
    StepError,
    StepTimeoutError,
    UnavailableError,
)
from ._stream import Chunk, Discard, End, Stream
from ._values import Authorization, Backoff, Cost, Line
from ._worker import serve

__all__ = [
    "ApiError",
    "Approval",
    "AsyncCallback",
    "AsyncContext",
    "Authorization",
    "Backoff",
    "Callback",
    "Cancelled",
    "Chunk",
    "Client",
    "Context",
    "Cost",
    "DeadlockError",
    "Description",
    "Discard",
    "End",
    "Line",
    "MessageCancelledError",
    "MessageFailedError",
    "NonRetryableError",
    "NotFoundError",
    "Output",
    "RequestError",
    "ResultTimeoutError",
    "RetryableError",
    "SkeinError",
    "StepError",
    "StepTimeoutError",
    "Stream",
    "UnavailableError",
    "serve",
]
