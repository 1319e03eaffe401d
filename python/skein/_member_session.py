"""One WebSocket connection of a remote member: admission, pings and joining. Its lease may outlast the connection."""

import asyncio
import json
import math
from contextlib import suppress
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from ._errors import MemberError
from ._member_context import invoke
from ._member_lease import Lease, monotonic_ms
from ._member_signer import LineSigner
from ._member_state import MemberState
from ._member_work import Work
from ._values import Line, present

if TYPE_CHECKING:
    from websockets.asyncio.client import ClientConnection

_ADMISSION_S = 10
_PONGS_BEFORE_JOIN = 4
_PINGS_PER_LEASE = 5
_MESSAGE_BYTES = 2**20
_NO_UPGRADE = (
    "the node answers, but the WebSocket upgrade does not reach it: a proxy must pass on the Upgrade and Connection headers"
)
_LEAVE_S = 2
"""How long `leave` waits for running functions and unconfirmed spending, and then for the node."""


class Session:
    def __init__(self, url: str, token: str | None, state: MemberState) -> None:
        self.joined_at: float | None = None
        self.error: MemberError | None = None
        """Why the connection has ended."""
        self.is_finished = False
        """No more work starts under its lease."""
        self._url = url
        self._state = state
        self._loop = asyncio.get_running_loop()
        self._outgoing: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._lease = Lease(self._ping)
        self._signer = LineSigner(state.keys, self._send)
        self._work = Work(state, self._lease, self._signer, self._send)
        self._unjoined: int | None = None
        self._is_admitted = self._is_connecting = False
        self._ping_timer: asyncio.TimerHandle | None = None
        self._deadline = self._loop.call_later(_ADMISSION_S, self._end, "unavailable", f"no answer within {_ADMISSION_S} s")
        """Ends the admission at first, and then the lease."""
        key = state.keys.current
        keys = [*(signed["key"] for signed in key.rotations), key.public_key]
        self._send({"type": "admit", **present(token=token), "keys": keys})
        self._connection = state.start(self._communicate())

    @property
    def is_joined(self) -> bool:
        return self.joined_at is not None and self.error is None

    @property
    def has_current_key(self) -> bool:
        return self.is_joined and self._signer.is_current

    def present_key(self) -> None:
        if self._is_admitted:
            self._signer.identify()

    async def leave(self) -> None:
        self._work.stop()
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._drain(), _LEAVE_S)
        if self.is_joined:
            self._send({"type": "leave", "members": self._state.options.join["members"]})
        self._end("closed", "the member left")
        await asyncio.wait([self._connection])

    async def _drain(self) -> None:
        while self._work.running:
            await asyncio.wait(self._work.running)
        await self._state.spending.settled()

    async def _communicate(self) -> None:
        if self.error is not None:
            return
        self._is_connecting = True
        try:
            socket = await _open_socket(self._url, self._state)
        except Exception as error:
            self._is_connecting = False
            status = getattr(getattr(error, "response", None), "status_code", None)
            self._disconnect("unavailable", _NO_UPGRADE if status == 426 else str(error) or type(error).__name__)
            return
        self._is_connecting = False
        reader, writer = self._state.start(self._read(socket)), self._state.start(self._write(socket))
        try:
            await self._state.until(lambda: self.error is not None)
            await asyncio.wait([writer], timeout=_LEAVE_S)
        finally:
            reader.cancel()
            writer.cancel()
            socket.transport.abort()

    async def _write(self, socket: "ClientConnection") -> None:
        with suppress(Exception):  # the reader reports a lost connection
            message = bytearray()
            while (line := await self._outgoing.get()) is not None:
                if message and len(message) + len(line) > _MESSAGE_BYTES:
                    await socket.send(message.decode())
                    message.clear()
                message += line
                if self._outgoing.empty():
                    await socket.send(message.decode())
                    message.clear()
            if message:
                await socket.send(message.decode())
            await socket.close()

    async def _read(self, socket: "ClientConnection") -> None:
        from websockets.exceptions import ConnectionClosed

        try:
            while True:
                for text in (await socket.recv(decode=False)).split(b"\n"):
                    if text and self.error is None:
                        self._receive(json.loads(text))
        except ConnectionClosed:
            self._disconnect("unavailable", "the connection was closed")
        except Exception as error:
            self._end("unavailable", f"it does not speak the member protocol: {error!r}")

    def _receive(self, line: Line) -> None:
        kind = line["type"]
        if kind == "admitted":
            self._is_admitted = True
            self._signer.identify()
            self._keep_pinging(line["leaseMs"] / _PINGS_PER_LEASE / 1000)
        elif kind in ("challenge", "identified"):
            self._signer.receive(line)
            self._join_when_ready()
            self._state.notify()
        elif kind == "pong":
            self._renew(line)
        elif kind == "joined" and self._unjoined is not None:
            self._unjoined -= len(line["members"])
            if self._unjoined == 0:
                self.joined_at = monotonic_ms()
                self._state.notify()
        elif kind == "spent":
            self._state.spending.settle(line["key"])
        elif kind != "error":
            self._work.receive(line)
        elif line["code"] == "invalid-spend":
            self._state.spending.settle(line.get("key", ""))
            self._state.report(MemberError(line["message"], line["code"]))
        else:
            self._end(line["code"], line["message"])  # the node has dropped the members, so the lease ends too

    def _renew(self, pong: Line) -> None:
        lease = self._lease
        # After a stall, this line may be read before the timer fires. A lease that has ended is not revived.
        if -math.inf < lease.until <= monotonic_ms():
            self._end_lease()
            return
        lease.pong(pong)
        if pong["leaseMs"] > 0:
            self._deadline.cancel()
            self._deadline = self._loop.call_later((lease.until - monotonic_ms()) / 1000, self._end_lease)
        if lease.pongs <= _PONGS_BEFORE_JOIN:
            self._ping()
        self._join_when_ready()
        if self._state.keys.should_rotate():
            self._state.start(self._rotate_key())

    async def _rotate_key(self) -> None:
        _, error = await invoke(lambda: self._state.keys.rotate(only_if_due=True))
        if error is not None:
            self._state.report(MemberError(f"the member's key was not rotated: {error}", "rotation-failed"))
        self.present_key()

    def _join_when_ready(self) -> None:
        if self._unjoined is None and self._lease.pongs >= _PONGS_BEFORE_JOIN and self._signer.is_current:
            self._unjoined = len(self._state.options.join["members"])
            self._state.spending.connect(self._send)
            self._send(self._state.options.join)

    def _keep_pinging(self, interval_s: float) -> None:
        self._ping_timer = self._loop.call_later(interval_s, self._keep_pinging, interval_s)
        self._ping()

    def _ping(self) -> None:
        self._send(self._lease.ping())

    def _send(self, line: Line) -> None:
        if self.error is None:
            self._outgoing.put_nowait(f"{json.dumps(line, ensure_ascii=False)}\n".encode("utf-8", "backslashreplace"))

    def _end_lease(self) -> None:
        self._end("lease-ended", "the lease was not renewed in time, or the token has expired")

    def _end(self, code: str, message: str) -> None:
        """Ends the connection, the lease and all work."""
        self.is_finished = True
        self._deadline.cancel()
        self._lease.end()
        self._work.stop()
        self._disconnect(code, message)

    def _disconnect(self, code: str, message: str) -> None:
        """Ends the connection. What has its decision goes on until the lease ends."""
        if self.error is not None:
            return
        url = urlsplit(self._url)
        self.error = MemberError(f"{url.scheme}://{url.netloc}: {message}", code)
        self._outgoing.put_nowait(None)
        if self._is_connecting:
            self._connection.cancel()
        if self._ping_timer is not None:
            self._ping_timer.cancel()
        self._state.spending.connect(None)
        self._state.notify()
        if not self._work.keep_decided():
            self._end(code, message)


async def _open_socket(url: str, state: MemberState) -> "ClientConnection":
    from websockets.asyncio.client import connect

    class ConnectWithoutRedirects(connect):
        def process_redirect(self, exc: Exception) -> Exception:
            return exc  # the token must go only to the address that the user gave

    tls = present(ssl=state.options.ssl_context if url.startswith("wss:") else None)
    # The lease takes the place of the library's pings and timeout.
    return await ConnectWithoutRedirects(
        url, proxy=None, compression=None, max_size=None, open_timeout=None, ping_interval=None, **tls
    )
