"""The stored form of a step's result. Plain JSON is stored as it is; dataclasses and Pydantic models keep their classes."""

import dataclasses
import importlib
import sys
from base64 import b64decode, b64encode
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

from ._errors import NonRetryableError

_TYPED = "$python"
"""Marks a result in which every JSON object is a pair of a kind and its content."""

_FROM_TEXT: dict[type, Callable[[str], object]] = {
    datetime: datetime.fromisoformat,
    date: date.fromisoformat,
    time: time.fromisoformat,
    Decimal: Decimal,
    UUID: UUID,
}
_COLLECTIONS = (tuple, set, frozenset)


def encode_result(value: object) -> object:
    """Raises `TypeError` or `ValueError` for a value that would not be restored as it is."""
    if not _has_objects(value) and not (isinstance(value, dict) and _TYPED in value):
        return value
    return {_TYPED: 1, "value": _encode(value)}


def decode_result(stored: Any) -> Any:
    if not isinstance(stored, dict) or stored.keys() != {_TYPED, "value"}:
        return stored
    try:
        return _decode(stored["value"])
    except (AttributeError, ImportError, TypeError, ValueError) as problem:
        raise NonRetryableError(f"the stored result of a step no longer fits its class: {problem}") from problem


def _is_model(cls: type) -> bool:
    pydantic = sys.modules.get("pydantic")
    return pydantic is not None and issubclass(cls, pydantic.BaseModel)


def _has_objects(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_has_objects, value.values()))
    if isinstance(value, list | tuple):
        return any(map(_has_objects, value))
    return dataclasses.is_dataclass(type(value)) or _is_model(type(value))


def _encode(value: Any) -> object:
    cls = type(value)
    if isinstance(value, Enum):
        return {"enum": [_name(cls), _encode(value.value)]}
    if value is None or isinstance(value, str | bool | float):
        return value
    if isinstance(value, int):
        return value if abs(value) < 2**53 else {"int": str(value)}
    if cls is list:
        return [_encode(item) for item in value]
    if cls is dict:
        return {"dict": [[_encode(key), _encode(item)] for key, item in value.items()]}
    if cls in _COLLECTIONS:
        return {cls.__name__: [_encode(item) for item in value]}
    if cls in _FROM_TEXT:
        return {cls.__name__: str(value)}
    if cls is bytes:
        return {"bytes": b64encode(value).decode()}
    if _is_model(cls):
        return {"model": [_name(cls), _model_text(value)]}
    if dataclasses.is_dataclass(cls):
        fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(cls)}
        return {"dataclass": [_name(cls), _encode({**getattr(value, "__dict__", {}), **fields})]}
    raise TypeError(f"a value of type {cls.__name__} cannot be stored")


def _model_text(model: Any) -> str:
    """Pydantic's own JSON, if it gives the same model back. It does not for a secret or an excluded field."""
    for by_alias in (True, False):
        text: str = model.model_dump_json(round_trip=True, by_alias=by_alias)
        try:
            if type(model).model_validate_json(text) == model:
                return text
        except ValueError:
            continue
    raise ValueError(f"{type(model).__name__} is not the same after Pydantic has written and read its JSON")


def _decode(stored: Any) -> Any:
    if isinstance(stored, list):
        return [_decode(item) for item in stored]
    if not isinstance(stored, dict):
        return stored
    [(kind, content)] = stored.items()
    if kind == "dict":
        return {_decode(key): _decode(item) for key, item in content}
    if kind == "int":
        return int(content)
    if kind == "bytes":
        return b64decode(content)
    for collection in _COLLECTIONS:
        if kind == collection.__name__:
            return collection(_decode(content))
    for text_type, parse in _FROM_TEXT.items():
        if kind == text_type.__name__:
            return parse(content)
    cls, data = _find(content[0]), content[1]
    if kind == "enum" and issubclass(cls, Enum):
        return cls(_decode(data))
    if kind == "model" and _is_model(cls):
        return cls.model_validate_json(data)
    if kind == "dataclass" and dataclasses.is_dataclass(cls):
        return _restore(cls, _decode(data))
    raise TypeError(f"{content[0]} is not a {kind}")


def _restore(cls: Any, values: dict[str, object]) -> object:
    """Does not call `__init__`, because `__post_init__` has already been applied. A field that is new gets its default."""
    for field in dataclasses.fields(cls):
        if field.name in values:
            continue
        if field.default is not dataclasses.MISSING:
            values[field.name] = field.default
        elif field.default_factory is not dataclasses.MISSING:
            values[field.name] = field.default_factory()
        else:
            raise TypeError(f"{cls.__name__} has the new field {field.name}, which needs a default")
    restored = object.__new__(cls)
    for name, value in values.items():
        object.__setattr__(restored, name, value)
    return restored


def _name(cls: type) -> str:
    name = f"{cls.__module__}:{cls.__qualname__}"
    try:
        if _find(name) is cls:
            return name
    except (AttributeError, ImportError):
        pass
    raise TypeError(f"a replay could not find the class {cls.__qualname__}: define it at the top level of a module")


def _find(name: str) -> Any:
    module, _, path = name.partition(":")
    found: Any = importlib.import_module(module)
    for part in path.split("."):
        found = getattr(found, part)
    return found
