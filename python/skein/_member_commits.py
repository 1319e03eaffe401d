"""The actions that a remote member was told to commit, stored beside its key. See docs/reference/mesh.md#remote-members."""

import asyncio
import os
import re
from contextlib import suppress
from pathlib import Path

from ._errors import MemberError
from ._keys import KeyStore

_KEPT = 10_000
_ENTRY = re.compile(rb"([0-9a-f]{16}) ([0-9a-f]{16})\n")
"""The hashes of the fleet with the id, and of the run. The pattern skips what a torn write has left."""
_ENTRY_BYTES = 34

Entry = tuple[bytes, bytes]


def operation_key(operation: str) -> str:
    """A handler's operation has the id of its message in its own. If it has a work id too, that part is left out."""
    return re.sub(r"^skein-handler/[^/]+/[^/]+/\d+/(?=skein-work/)", "", operation)


def entry_for(fleet: str, operation: str, run: str) -> Entry:
    return _fnv1a(f"{fleet}\n{operation_key(operation)}"), _fnv1a(run)


class CommitLog:
    """A fleet that was restored may run an id again, and the member then refuses it. With a temporary key, nothing is stored."""

    def __init__(self, keys: KeyStore) -> None:
        self._keys = keys
        self._runs: dict[bytes, bytes] = {}
        self._writing: dict[Entry, asyncio.Task[MemberError | None]] = {}

    async def reload(self) -> None:
        """Reads the files, which an earlier process has written or another one shares."""
        if self._keys.path is not None:
            for action, run in _ENTRY.findall(await asyncio.to_thread(self._read)):
                self._remember(action, run)

    def is_repeat(self, entry: Entry) -> bool:
        return self._runs.get(entry[0], entry[1]) != entry[1]

    def add(self, entry: Entry) -> "asyncio.Task[MemberError | None] | None":
        """Adds an entry that is no repeat. Returns the write to wait for, whose result is why it has failed."""
        if entry[0] not in self._runs:
            self._remember(*entry)
            if self._keys.path is not None:
                self._writing[entry] = asyncio.create_task(self._write(entry))
        return self._writing.get(entry)

    def _remember(self, action: bytes, run: bytes) -> None:
        self._runs.pop(action, None)
        self._runs[action] = run
        if len(self._runs) > _KEPT:
            del self._runs[next(iter(self._runs))]

    async def _write(self, entry: Entry) -> MemberError | None:
        try:
            await asyncio.to_thread(self._append, b"%b %b\n" % entry)
        except OSError as error:
            self._runs.pop(entry[0], None)  # no member commits it
            return MemberError(f"it did not commit, because it cannot store the action's id: {error}", "storage")
        finally:
            del self._writing[entry]
        return None

    def _file(self, suffix: str = "") -> Path:
        return Path(f"{self._keys.path}.commits{suffix}")

    def _read(self) -> bytes:
        content = b""
        for file in (self._file(), self._file(".old")):  # the newer one first, in case it is renamed meanwhile
            with suppress(FileNotFoundError):
                content = file.read_bytes() + content
        return content

    def _append(self, line: bytes) -> None:
        if not 0 < self._size() < _KEPT * _ENTRY_BYTES:
            with self._keys.exclusively():  # which also makes the new name durable
                if self._size() >= _KEPT * _ENTRY_BYTES:
                    self._file().replace(self._file(".old"))
                self._file().touch(0o600)
        with open(self._file(), "ab", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(line)
            file.flush()
            os.fsync(file.fileno())

    def _size(self) -> int:
        with suppress(FileNotFoundError):
            return self._file().stat().st_size
        return 0


def _fnv1a(text: str) -> bytes:
    """The 64-bit FNV-1a hash, which `skein/member` uses too."""
    value = 0xCBF29CE484222325
    for byte in text.encode(errors="replace"):
        value = ((value ^ byte) * 0x100000001B3) % 2**64
    return b"%016x" % value
