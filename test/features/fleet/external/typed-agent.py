"""A worker whose steps return dataclasses and Pydantic models. Each handler sleeps, so that its result comes from a replay."""

import datetime
import decimal
import enum
import importlib.util
from dataclasses import dataclass, field

import skein


class Size(enum.Enum):
    LARGE = "large"


@dataclass(frozen=True, slots=True)
class Item:
    size: Size
    price: decimal.Decimal


@dataclass
class Order:
    id: int
    items: list[Item]
    due: datetime.datetime
    notes: dict = field(default_factory=dict)

    def __post_init__(self):
        self.id += 1


def order():
    due = datetime.datetime(2030, 1, 2, tzinfo=datetime.timezone.utc)
    return {"order": Order(2**60, [Item(Size.LARGE, decimal.Decimal("0.10"))], due, {(1, 2): {b"x"}, "dict": None})}


def local():
    @dataclass
    class Hidden:
        pass

    return Hidden()


VALUES = {"dataclass": order, "lookalike": lambda: {"$python": 1, "value": 2}, "local": local}

if importlib.util.find_spec("pydantic") is not None:
    import pydantic

    class Invoice(pydantic.BaseModel):
        day: datetime.date = pydantic.Field(alias="dueDay")
        item: Item

    class Login(pydantic.BaseModel):
        password: pydantic.SecretStr

    VALUES["model"] = lambda: [Invoice(dueDay="2030-01-02", item=Item(Size.LARGE, decimal.Decimal(1)))]
    VALUES["secret"] = lambda: Login(password="dummy")


def handle(job, ctx):
    make = VALUES[job["text"]]
    result = ctx.step("make", lambda _key: make())
    ctx.sleep(1)
    return result == make()


skein.serve(handle)
