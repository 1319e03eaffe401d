"""Canonical JSON (RFC 8785), in which a signer writes what it hashes, so that `skein proof` arrives at the same hash."""

import json
from decimal import Decimal
from typing import Any

_DEPTH_MAX = 256


def canonical_json(value: Any) -> str:
    """Raises `TypeError` or `ValueError` for a value that is not JSON, or that the fleet would refuse."""
    text = _write(json.loads(json.dumps(value, allow_nan=False)), 0)
    return text.encode("utf-8", "backslashreplace").decode()  # escapes unpaired surrogates, as JavaScript does


def _write(value: Any, depth: int) -> str:
    if isinstance(value, list | dict) and depth >= _DEPTH_MAX:
        raise ValueError(f"it is nested more than {_DEPTH_MAX} levels deep")
    if isinstance(value, list):
        return "[" + ",".join([_write(item, depth + 1) for item in value]) + "]"
    if isinstance(value, dict):
        names = sorted(value, key=lambda name: name.encode("utf-16-be", "surrogatepass"))
        return "{" + ",".join([f"{_write(name, depth)}:{_write(value[name], depth + 1)}" for name in names]) + "}"
    if isinstance(value, bool) or not isinstance(value, int | float):
        return json.dumps(value, ensure_ascii=False)
    shortest = Decimal(repr(float(Decimal(value))))
    if isinstance(value, int) and shortest != value:
        raise ValueError(f"the integer {str(value)[:40]} would be rounded; send it as a string")
    if value == 0:
        return "0"
    if 1e-6 <= abs(value) < 1e21:
        return f"{shortest:f}".removesuffix(".0")
    return f"{shortest:e}"
