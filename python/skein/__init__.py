"""Agents for a Skein fleet (`serve`), members of its mesh (`Member`), and a client for its HTTP API (`Client`).

See docs/reference/http-api.md#python.
"""

from ._async_context import AsyncCallback, AsyncContext
from ._client import Approval, Client, Description, Output
from ._context import Callback, Context
from ._errors import (
    ApiError,
    Cancelled,
    DeadlockError,
    MemberError,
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
from ._member import AsyncMember, Member
from ._member_context import ActionContext, AnswerContext
from ._stream import Chunk, Discard, End, Stream
from ._values import Authorization, Backoff, Cost, Line
from ._worker import serve

__all__ = [
    "ActionContext",
    "AnswerContext",
    "ApiError",
    "Approval",
    "AsyncCallback",
    "AsyncContext",
    "AsyncMember",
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
    "Member",
    "MemberError",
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
