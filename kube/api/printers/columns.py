"""The building blocks of table printers, and the columns that many kinds share."""

from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter
from typing import Any, Final, Protocol

from msgspec import Struct

from kube.api.printers.duration import human_duration
from kube.apimachinery.meta.v1 import ObjectMeta, TableColumnDefinition, TableRowCondition
from kube.apimachinery.time import MicroTime, Time, to_seconds

Cell = str | int | bool
Cells = tuple[Cell, ...]

NONE: Final = "<none>"
UNKNOWN: Final = "<unknown>"
UNSET: Final = "<unset>"


class PrintableObject(Protocol):
    @property
    def metadata(self) -> ObjectMeta: ...


def _empty_table_row_conditions(_: Any) -> tuple[TableRowCondition, ...]:
    return ()


class TablePrinter(Struct, frozen=True):
    """The table columns of a kind, and the functions that compute their cells.

    - ``cells`` takes an object in its storage version and the current Unix time, and returns one cell per
      column.
    - ``conditions`` returns the conditions of the table row, such as Completed.
    - ``order`` is an optional sort key.
    - ``of_list`` builds a printer from the whole list, for kinds whose rows depend on each other.
    """

    columns: tuple[TableColumnDefinition, ...]
    cells: Callable[[Any, float], Cells]
    conditions: Callable[[Any], tuple[TableRowCondition, ...]] = _empty_table_row_conditions
    order: Callable[[Any], tuple[int, str]] | None = None
    of_list: Callable[[Iterable[Any]], TablePrinter] | None = None


class Column(Struct, frozen=True):
    definition: TableColumnDefinition
    cell: Callable[[Any, float], Cell]
    """Computes the cell from the object and the current Unix time."""


Printers = Mapping[tuple[str, str], TablePrinter]
"""Printers by group and kind."""


def build_column_definition(
    name: str, description: str, type_: str = "string", *, format_: str = "", wide: bool = False
) -> TableColumnDefinition:
    """Returns a column definition. A ``wide`` column is only shown with ``-o wide``."""
    return TableColumnDefinition(
        name=name, type=type_, format=format_, description=description, priority=1 if wide else 0
    )


def build_time_column(
    name: str, description: str, cell: Callable[[Any, float], Cell], *, wide: bool = False
) -> Column:
    return Column(build_column_definition(name, description, wide=wide), cell)


def build_column(
    name: str,
    description: str,
    value: str | Callable[[Any], Cell],
    type_: str = "string",
    *,
    format_: str = "",
    wide: bool = False,
) -> Column:
    """Returns a column whose cells come from ``value``, a dotted attribute path or a function of the object."""
    read = attrgetter(value) if isinstance(value, str) else value
    described = build_column_definition(name, description, type_, format_=format_, wide=wide)
    return Column(described, lambda obj, _: read(obj))


def make_optional_field_formatter(path: str, absent: str = UNSET) -> Callable[[Any], str]:
    """Returns a function that formats the attribute at ``path``. An unset attribute is shown as ``absent``."""
    read = attrgetter(path)

    def format_optional_cell(obj: Any) -> str:
        found = read(obj)
        return absent if found is None else str(found)

    return format_optional_cell


def make_table_printer(
    *columns: Column, order: Callable[[Any], tuple[int, str]] | None = None
) -> TablePrinter:
    functions = tuple(column.cell for column in columns)

    def compute_table_cells(obj: Any, now: float) -> Cells:
        return tuple(cell(obj, now) for cell in functions)

    return TablePrinter(tuple(column.definition for column in columns), compute_table_cells, order=order)


def printer_with_name_and_age(*columns: Column) -> TablePrinter:
    """Returns a printer with these columns between Name and Age."""
    return make_table_printer(NAME, *columns, AGE)


def format_time_since(moment: Time | MicroTime | None, now: float) -> str:
    return human_duration(now - to_seconds(moment)) if moment else UNKNOWN


def format_age(obj: PrintableObject, now: float) -> str:
    return format_time_since(obj.metadata.creation_timestamp, now)


def format_labels(labels: Mapping[str, str]) -> str:
    """Formats labels as a sorted list: ``a=b,c=d``."""
    return ",".join(sorted(f"{key}={value}" for key, value in labels.items())) or NONE


def format_truncated_list(texts: Iterable[str]) -> str:
    """Joins the first three strings and counts the rest: ``a,b,c + 2 more...``."""
    every = list(texts)
    if len(every) > 3:
        return f"{','.join(every[:3])} + {len(every) - 3} more..."
    return ",".join(every) or UNSET


_NAME: Final = "Name of the object, unique for its kind within its namespace."
NAME: Final = build_column("Name", _NAME, "metadata.name", format_="name")
PLAIN_NAME: Final = build_column("Name", _NAME, "metadata.name")
"""A Name column whose column definition omits ``format: name``."""


def name_column_with_default_marker(*annotations: str) -> Column:
    """Returns a Name column that appends "(default)" if one of the annotations is "true"."""

    def format_name_cell(obj: PrintableObject) -> str:
        marked = any(obj.metadata.annotations.get(annotation) == "true" for annotation in annotations)
        return f"{obj.metadata.name} (default)" if marked else obj.metadata.name

    return build_column("Name", _NAME, format_name_cell, format_="name")


AGE: Final = build_time_column("Age", "Time since the object was created.", format_age)
CREATED_AT: Final = build_column(
    "Created At",
    "Moment when the object was created.",
    lambda obj: obj.metadata.creation_timestamp or UNKNOWN,
    "date",
)

DEFAULT: Final = make_table_printer(NAME, CREATED_AT)
"""The fallback printer for kinds that have no specific printer."""

NAME_AND_AGE: Final = make_table_printer(NAME, AGE)
