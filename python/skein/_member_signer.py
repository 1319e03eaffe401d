"""The client's side of keys on one member connection: it presents the key, and signs answers and commits in batches."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from ._canonical import canonical_json
from ._keys import KeyStore, SigningKey, salted_hash
from ._values import Line

_BATCH_CHARS = 2**20


@dataclass(eq=False)
class Statement:
    """The entries of one `ask` or `prepare` that wait for their signature."""

    key: SigningKey
    fields: Line
    entries: list[list[Any]] = field(default_factory=list)
    values: list[str] = field(default_factory=list)
    chars: int = 0


class LineSigner:
    def __init__(self, keys: KeyStore, send: Callable[[Line], None]) -> None:
        self.accepted: SigningKey | None = None
        self._keys = keys
        self._send = send
        self._presenting: SigningKey | None = None

    @property
    def is_current(self) -> bool:
        return self.accepted is not None and self.accepted.public_key == self._keys.current.public_key

    def identify(self) -> None:
        """Presents the member's current key, unless the node has it."""
        if self._presenting is None and not self.is_current:
            self._presenting = self._keys.current
            self._send({"type": "identify"})

    def receive(self, line: Line) -> None:
        """Takes `challenge` and `identified`."""
        if self._presenting is None:
            raise ValueError(f"a {line['type']} line was not expected")
        if line["type"] == "challenge":
            possession = {"type": "possession", "fleet": line["fleet"], "nonce": line["nonce"]}
            self._send({"type": "key", **self._presenting.present(possession)})
        else:
            self.accepted, self._presenting = self._presenting, None
            self.identify()  # the key may have been rotated meanwhile

    def begin(self, request: Line) -> Statement:
        if self.accepted is None:
            raise ValueError(f"a {request['type']} line was not expected")
        # The digest is computed here, so that the member signs the request that it has seen, and not what the node claims.
        digest = salted_hash(request["salt"], canonical_json(request["payload"]))
        kind = {"type": "answers"} if request["type"] == "ask" else {"type": "commits", "run": request["run"]}
        context = {name: request[name] for name in ("fleet", "id", "contract", "salt")}
        return Statement(self.accepted, {**kind, **context, "digest": digest})

    def add_commit(self, statement: Statement, member: str, at: float) -> None:
        self._add(statement, [member, at], len(member))

    def add_answer(self, statement: Statement, call: int, member: str, text: str) -> None:
        self._add(statement, [call, member, salted_hash(statement.fields["salt"], text)], len(member) + len(text))
        statement.values.append(text)

    def _add(self, statement: Statement, entry: list[Any], chars: int) -> None:
        if statement.chars + chars > _BATCH_CHARS:
            self._sign(statement)
        if not statement.entries:
            asyncio.get_running_loop().call_soon(self._sign, statement)
        statement.entries.append(entry)
        statement.chars += chars

    def _sign(self, statement: Statement) -> None:
        if statement.entries:
            signed = statement.key.sign({**statement.fields, statement.fields["type"]: statement.entries})
            self._send({"type": "signed", **signed, **({"values": statement.values} if statement.values else {})})
            statement.entries, statement.values, statement.chars = [], [], 0
