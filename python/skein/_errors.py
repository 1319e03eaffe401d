"""The errors that handlers and clients raise and catch."""


class SkeinError(Exception):
    """The base class of Skein's errors."""


class NonRetryableError(SkeinError):
    """Raise this to make the message a dead letter immediately. Any other exception is retried."""


class RetryableError(SkeinError):
    """Raise this to have the next attempt wait at least `retry_after_ms`, such as after a rate limit."""

    def __init__(self, message: str, retry_after_ms: float = 0) -> None:
        super().__init__(message)
        self.retry_after_ms = retry_after_ms


class Cancelled(BaseException):
    """The attempt is over: it waits, timed out or was halted. Let it propagate."""


class RequestError(SkeinError):
    """A step, call or other request failed. `request` is its number in the attempt, or 0 in a client."""

    def __init__(self, request: int, message: str, code: str) -> None:
        super().__init__(message)
        self.request = request
        self.code = code


class StepError(RequestError):
    """A step's function raised, and the step has no attempts left. A replay raises the same."""

    error_type = ""
    """The class name of the original exception."""


class StepTimeoutError(StepError):
    """The last attempt of a step exceeded `timeout_ms`, or raised a `TimeoutError`."""


class MessageFailedError(RequestError):
    """The message whose result was awaited became a dead letter."""

    reason: str | None = None


class MessageCancelledError(RequestError):
    """The message whose result was awaited was cancelled."""


class DeadlockError(RequestError):
    """A call needs an ordering key whose holder waits for the caller."""


class ApiError(SkeinError):
    """The HTTP API refused a request. Branch on `code`; the wording may change."""

    def __init__(self, message: str, status: int = 0, code: str = "unreachable") -> None:
        super().__init__(message)
        self.status = status
        self.code = code
        self.may_have_applied = False
        """An earlier try of this request got no clear answer, so it may have taken effect."""
        self.key: str | None = None
        """The idempotency key of a send or signal. Repeating the request with it is safe."""


class NotFoundError(ApiError):
    """There is no such fleet, message or approval."""


class UnavailableError(ApiError):
    """The server or its fleet stayed unreachable for the client's `retry_ms`. `status` is 0 if there was no response."""


class ResultTimeoutError(SkeinError, TimeoutError):
    """The message `id` has not ended in time. It is not cancelled."""

    def __init__(self, message: str, id: str = "") -> None:
        super().__init__(message)
        self.id = id


class MemberError(SkeinError):
    """A remote member was refused or has lost its connection, or its key cannot be used. Branch on `code`."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.code = code


def message_failed(request: int, message: str, reason: str | None) -> MessageFailedError:
    error = MessageFailedError(request, message, "message-failed")
    error.reason = reason
    return error
