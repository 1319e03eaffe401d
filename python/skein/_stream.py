"""The stream of a message, as its reader sees it."""

from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Literal

from ._errors import MessageCancelledError, message_failed


@dataclass(frozen=True)
class Chunk:
    """What the handler wrote. `part` identifies the step that wrote it."""

    cursor: str
    part: int
    data: Any


@dataclass(frozen=True)
class Discard:
    """The earlier chunks of `part` are void, because their step failed or is repeated. None stands for all parts."""

    cursor: str
    part: int | None


@dataclass(frozen=True)
class End:
    """The last event."""

    state: Literal["completed", "failed", "cancelled"]
    error: str | None


class Stream:
    """Iterate over it for the events. Each iteration and each method reads from the same start, and resumes by itself."""

    def __init__(self, read: Callable[[], Generator[tuple[str, Any], None, None]]) -> None:
        self._read = read

    def __iter__(self) -> Iterator[Chunk | Discard | End]:
        with closing(self._read()) as events:
            for name, event in events:
                if name == "chunk":
                    yield Chunk(str(event["cursor"]), event["part"], event["data"])
                elif name == "discard":
                    yield Discard(str(event["cursor"]), event["part"])
                elif name == "end":
                    yield End(event["state"], event.get("error"))
                    return

    def chunks(self) -> list[Any]:
        """Waits for the end, and returns the data of the chunks that were not discarded.

        Raises `MessageFailedError` or `MessageCancelledError` unless the message completes, as do `text` and `texts`.
        """
        kept: list[Chunk] = []
        for _ in self._follow(kept):
            pass
        return [chunk.data for chunk in kept]

    def text(self) -> str:
        """Waits for the end, and returns the chunks that are strings, joined."""
        return "".join(data for data in self.chunks() if isinstance(data, str))

    def texts(self) -> Iterator[str]:
        """The whole text after each change. It gets shorter when chunks are discarded."""
        kept: list[Chunk] = []
        text = ""
        for event in self._follow(kept):
            if isinstance(event, Discard):
                before, text = text, "".join(chunk.data for chunk in kept if isinstance(chunk.data, str))
                if text != before:
                    yield text
            elif isinstance(event.data, str) and event.data:
                text += event.data
                yield text

    def _follow(self, kept: list[Chunk]) -> Iterator[Chunk | Discard]:
        """Applies each event to `kept` before it is yielded."""
        for event in self:
            if isinstance(event, Chunk):
                kept.append(event)
            elif isinstance(event, Discard):
                kept[:] = [chunk for chunk in kept if event.part not in (None, chunk.part)]
            elif event.state == "failed":
                raise message_failed(0, event.error or "the message failed", None)
            elif event.state == "cancelled":
                raise MessageCancelledError(0, event.error or "the message was cancelled", "cancelled")
            else:
                return
            yield event
