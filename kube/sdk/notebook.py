"""Shows a list of objects as kubectl's table in IPython and Jupyter."""

from collections.abc import Sequence
from html import escape
from typing import Any, Final

from kube.api.resources import Resource
from kube.apimachinery import serializer
from kube.apiserver.endpoints.tables import TableBuilder
from kube.base.table import format_table
from kube.base.text import escape_for_terminal
from kube.client.kinds import is_user_class

MAX_ROWS: Final = 500


def display_as_table(
    items: Sequence[Any], resource: Resource, now: float, *, has_namespaces: bool, has_more_pages: bool
) -> dict[str, str]:
    """Returns the table as text and as HTML, by media type. Ages are those at the Unix time ``now``."""
    if not items and not has_more_pages:
        return {"text/plain": "No resources found"}
    headings, rows = _build_table(items, resource, now)
    if has_namespaces:
        headings = ["NAMESPACE", *headings]
    rows = [row if has_namespaces else row[1:] for row in rows]
    notes = [f"... and {len(items) - len(rows):,} more"] if len(items) > len(rows) else []
    notes += ["The list continues on another page."] if has_more_pages else []
    lines = "".join([_format_html_row("th", headings), *(_format_html_row("td", row) for row in rows)])
    # Without these classes, Jupyter typesets the text between two dollar signs as a formula.
    table = f'<table class="tex2jax_ignore mathjax_ignore">{lines}</table>'
    return {
        "text/plain": "\n".join([format_table(headings, rows), *notes]),
        "text/html": table + "".join(f"<p>{note}</p>" for note in notes),
    }


def _build_table(items: Sequence[Any], resource: Resource, now: float) -> tuple[list[str], list[list[str]]]:
    """Returns the headings that kubectl shows without ``-o wide``, and rows that begin with the namespace."""
    if items and is_user_class(type(items[0])):
        items = [resource.objects.decode(serializer.encode(each)) for each in items]
    printer = resource.printer
    if printer.of_list is not None:
        printer = printer.of_list(items)
    if printer.order is not None:
        items = sorted(items, key=printer.order)
    shown = {at: column.name.upper() for at, column in enumerate(printer.columns) if not column.priority}
    builder, rows = TableBuilder(printer, "None", "v1"), []
    for obj in items[:MAX_ROWS]:
        cells = builder.build_row(obj, None, now).cells
        rows.append([obj.metadata.namespace, *(_format_cell(cells[at]) for at in shown)])
    return list(shown.values()), rows


def _format_cell(cell: object) -> str:
    text = "" if cell is None else str(cell).lower() if isinstance(cell, bool) else str(cell)
    return escape_for_terminal(text)


def _format_html_row(tag: str, cells: Sequence[str]) -> str:
    return (
        "<tr>"
        + "".join(f'<{tag} style="text-align: left">{escape(cell)}</{tag}>' for cell in cells)
        + "</tr>"
    )
