"""Printers, which are lists of columns with their values, and the columns that many kinds share."""

from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter
from typing import Any, Final, Protocol

from msgspec import Struct

from kube.api.printers.duration import human
from kube.apimachinery.meta.v1 import ObjectMeta, TableColumnDefinition, TableRowCondition
from kube.apimachinery.time import MicroTime, Time, to_seconds

Cell = str | int | bool
Cells = tuple[Cell, ...]

NONE: Final = "<none>"
UNKNOWN: Final = "<unknown>"
UNSET: Final = "<unset>"


class HasMetadata(Protocol):
    @property
    def metadata(self) -> ObjectMeta: ...


def _no_conditions(_: Any) -> tuple[TableRowCondition, ...]:
    return ()


class Printer(Struct, frozen=True):
    """The columns of a kind and how to fill them.

    ``cells`` takes an object of the storage version and wall seconds since the epoch, and gives one cell
    per column. ``conditions`` gives the row's conditions (a finished pod is Completed). Lists are shown sorted by
    ``order`` where there is one. ``of_list`` takes the objects of a list, if its rows depend on each other, and gives
    their printer.
    """

    columns: tuple[TableColumnDefinition, ...]
    cells: Callable[[Any, float], Cells]
    conditions: Callable[[Any], tuple[TableRowCondition, ...]] = _no_conditions
    order: Callable[[Any], tuple[int, str]] | None = None
    of_list: "Callable[[Iterable[Any]], Printer] | None" = None


class Column(Struct, frozen=True):
    definition: TableColumnDefinition
    cell: Callable[[Any, float], Cell]
    """Takes the object and wall seconds since the epoch."""


Printers = Mapping[tuple[str, str], Printer]
"""Printers by group and kind."""


def definition(
    name: str, description: str, type_: str = "string", *, format_: str = "", wide: bool = False
) -> TableColumnDefinition:
    """A wide column is shown by ``-o wide`` only."""
    return TableColumnDefinition(
        name=name, type=type_, format=format_, description=description, priority=1 if wide else 0
    )


def timed(name: str, description: str, cell: Callable[[Any, float], Cell], *, wide: bool = False) -> Column:
    return Column(definition(name, description, wide=wide), cell)


def column(
    name: str,
    description: str,
    value: str | Callable[[Any], Cell],
    type_: str = "string",
    *,
    format_: str = "",
    wide: bool = False,
) -> Column:
    """``value`` is a path of attributes, or a function of the object."""
    read = attrgetter(value) if isinstance(value, str) else value
    described = definition(name, description, type_, format_=format_, wide=wide)
    return Column(described, lambda obj, _: read(obj))


def optional(path: str, absent: str = UNSET) -> Callable[[Any], str]:
    """The text of an attribute that may be None."""
    read = attrgetter(path)

    def value(obj: Any) -> str:
        found = read(obj)
        return absent if found is None else str(found)

    return value


def whole(*columns: Column, order: Callable[[Any], tuple[int, str]] | None = None) -> Printer:
    functions = tuple(column.cell for column in columns)

    def cells(obj: Any, now: float) -> Cells:
        return tuple(cell(obj, now) for cell in functions)

    return Printer(tuple(column.definition for column in columns), cells, order=order)


def between(*columns: Column) -> Printer:
    """A printer with the name before these columns and the age behind them."""
    return whole(NAME, *columns, AGE)


def since(moment: Time | MicroTime | None, now: float) -> str:
    return human(now - to_seconds(moment)) if moment else UNKNOWN


def age(obj: HasMetadata, now: float) -> str:
    return since(obj.metadata.creation_timestamp, now)


def format_labels(labels: Mapping[str, str]) -> str:
    """``a=b,c=d`` in order."""
    return ",".join(sorted(f"{key}={value}" for key, value in labels.items())) or NONE


def abridged(texts: Iterable[str]) -> str:
    """The first three texts and the number of the others: ``a,b,c + 2 more...``."""
    every = list(texts)
    if len(every) > 3:
        return f"{','.join(every[:3])} + {len(every) - 3} more..."
    return ",".join(every) or UNSET


_NAME: Final = "Name of the object, unique for its kind within its namespace."
NAME: Final = column("Name", _NAME, "metadata.name", format_="name")
PLAIN_NAME: Final = column("Name", _NAME, "metadata.name")
"""Without the format that the first column of nearly every kind has."""


def default_name(*annotations: str) -> Column:
    """The name, with a mark if one of the annotations makes the object the default of its kind."""

    def value(obj: HasMetadata) -> str:
        marked = any(obj.metadata.annotations.get(annotation) == "true" for annotation in annotations)
        return f"{obj.metadata.name} (default)" if marked else obj.metadata.name

    return column("Name", _NAME, value, format_="name")


AGE: Final = timed("Age", "Time since the object was created.", age)
CREATED_AT: Final = column(
    "Created At",
    "Moment when the object was created.",
    lambda obj: obj.metadata.creation_timestamp or UNKNOWN,
    "date",
)

DEFAULT: Final = whole(NAME, CREATED_AT)
"""The printer for all kinds without one of their own."""

NAME_AND_AGE: Final = whole(NAME, AGE)
