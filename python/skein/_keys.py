"""Generates, stores, rotates and uses the Ed25519 key of a member or a worker. See docs/reference/mesh.md#keys."""

import hashlib
import importlib.util
import json
import logging
import os
import sys
import tempfile
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from ._canonical import canonical_json
from ._errors import MemberError
from ._values import Line

_PREFIX = "skein member statement 1\n"
_ROTATE_AFTER_MS = 30 * 86_400_000
_RETRY_ROTATION_S = 3600
_ROTATIONS_MAX = 12

KeyPath = str | os.PathLike[str]


def require_packages(purpose: str, *names: str) -> None:
    if missing := [name for name in names if importlib.util.find_spec(name) is None]:
        raise ImportError(f"{purpose} needs more packages: run pip install {' '.join(missing)}", name=missing[0])


def salted_hash(salt: str, text: str) -> str:
    return hashlib.sha256((salt + text).encode()).hexdigest()


class SigningKey:
    """One key pair. `record` is its stored form, which `skein/member` reads and writes too."""

    def __init__(self, record: Line, is_temporary: bool) -> None:
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
        from cryptography.hazmat.primitives.serialization import load_der_private_key

        private = load_der_private_key(b64decode(record["privateKey"]), None)
        if not isinstance(private, Ed25519PrivateKey):
            raise ValueError("it is not an Ed25519 key")
        self.public_key = b64encode(private.public_key().public_bytes_raw()).decode()
        self.rotations: list[Line] = [*record["rotations"]]
        self._due_at = float(record["createdAt"]) + _ROTATE_AFTER_MS
        self._private = private
        self._is_temporary = is_temporary

    @property
    def is_due(self) -> bool:
        return time.time() * 1000 >= self._due_at

    def sign(self, statement: Line) -> Line:
        text = json.dumps(statement, separators=(",", ":"))
        signature = self._private.sign((_PREFIX + text).encode())
        return {"key": self.public_key, "text": text, "signature": b64encode(signature).decode()}

    def present(self, statement: Line) -> Line:
        """Signs a statement, and adds what the fleet needs in order to register or rotate the key."""
        return {**self.sign(statement), "rotations": self.rotations, "temporary": self._is_temporary}


class KeyStore:
    """The current key, in a file or, without a path, in memory. Its methods block, and threads can share it."""

    def __init__(self, path: KeyPath | None) -> None:
        self.path = None if path is None else Path(path).resolve()
        self._lock = threading.Lock()
        self._retry_at = 0.0
        self.current = self._read() or self._create()

    def reload(self) -> None:
        """Another process that shares the file may have rotated the key."""
        with self._lock:
            self.current = self._read() or self.current

    def rotate(self, *, only_if_due: bool = False) -> None:
        with self.exclusively():
            old = self.current = self._read() or self.current
            if only_if_due and not old.is_due:
                return
            record = _generate()
            record["rotations"] = [*old.rotations, old.sign({"type": "rotation", "next": record["publicKey"]})][-_ROTATIONS_MAX:]
            self.current = self._store(record)

    def should_rotate(self) -> bool:
        """Whether the key is due. It says so once an hour, in case the rotation fails."""
        if not self.current.is_due or time.monotonic() < self._retry_at:
            return False
        self._retry_at = time.monotonic() + _RETRY_ROTATION_S
        return True

    def _create(self) -> SigningKey:
        with self.exclusively():
            return self._read() or self._store(_generate())

    def _read(self) -> SigningKey | None:
        if self.path is None or not self.path.exists():
            return None
        content = self.path.read_bytes()
        with suppress(ValueError, TypeError, KeyError):  # the cause is left out, because it holds the key
            return SigningKey(json.loads(content), False)
        problem = f"the key in {self.path} is damaged: restore it, or delete it and run skein mesh revoke NAME"
        raise MemberError(problem, "invalid-data")

    def _store(self, record: Line) -> SigningKey:
        if self.path is not None:
            descriptor, temporary = tempfile.mkstemp(dir=self.path.parent, prefix=f"{self.path.name}.")  # mode 0600
            try:
                with open(descriptor, "w", encoding="utf-8") as file:
                    json.dump(record, file)
                    file.flush()
                    os.fsync(descriptor)
                os.replace(temporary, self.path)
            finally:
                Path(temporary).unlink(missing_ok=True)
        return SigningKey(record, self.path is None)

    @contextmanager
    def exclusively(self) -> Iterator[None]:
        """A key must not get two successors, because the fleet would accept only one of them."""
        with self._lock, ExitStack() as cleanup:
            if self.path is not None:
                self.path.parent.mkdir(0o700, parents=True, exist_ok=True)
            if self.path is not None and sys.platform != "win32":
                import fcntl

                with suppress(OSError):  # not every file system can lock a directory
                    directory = os.open(self.path.parent, os.O_RDONLY)
                    cleanup.callback(os.close, directory)
                    cleanup.callback(_flush_directory, directory)
                    fcntl.flock(directory, fcntl.LOCK_EX)
            yield


def sign_result(keys: KeyStore, message: Line, result: object) -> Line:
    """The fields of a worker's `done` line for the `message` line."""
    text = canonical_json(result)
    try:
        if keys.should_rotate():
            keys.rotate(only_if_due=True)
        keys.reload()
    except (OSError, MemberError) as error:
        logging.getLogger("skein").warning("skein: the worker keeps its current key: %s", error)
    context = {name: message[name] for name in ("fleet", "contract", "salt", "digest")}
    answers = [[0, message["agent"], salted_hash(message["salt"], text)]]
    statement = {"type": "answers", "id": message["messageId"], **context, "answers": answers}
    return {"json": text, "signed": keys.current.present(statement)}


def _flush_directory(descriptor: int) -> None:
    """The file's new name must be durable before the fleet registers the key."""
    with suppress(OSError):
        os.fsync(descriptor)


def _generate() -> Line:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    private = Ed25519PrivateKey.generate()
    return {
        "publicKey": b64encode(private.public_key().public_bytes_raw()).decode(),
        "privateKey": b64encode(private.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())).decode(),
        "createdAt": int(time.time() * 1000),
        "rotations": [],
    }
