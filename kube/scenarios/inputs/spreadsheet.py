"""Parses CSV files as spreadsheets export them: with any separator, title rows above the header, and units in
column names. Does no I/O.
"""

import csv
import io
import re
from collections.abc import Iterator, Mapping
from decimal import Decimal
from itertools import islice
from typing import Final

from msgspec import Struct

from kube.apimachinery.config_files import ConfigFileError, decode_config_text, format_with_location

_SEPARATORS: Final = ",;\t|"
_TITLE_ROWS: Final = 20
"""How many rows at the top of the file are searched for the header."""
_SEPARATOR_HINT: Final = re.compile(r"sep=(.)\n", re.IGNORECASE)
"""Matches Excel's optional first line, which declares the separator."""
_HEADER_WITH_UNIT_PATTERN: Final = re.compile(r"(.+?)[ ]?[(\[]?\b([a-z]+)[)\]]?")
_AMBIGUOUS_NUMBER: Final = re.compile(r"[+-]?[1-9][0-9]{0,2}[.,][0-9]{3}")
"""Matches numbers such as 1,234, where the comma or dot could separate either decimals or thousands."""
_SPACE_GROUPED_NUMBER_PATTERN: Final = re.compile(r"[0-9]{1,3}(?:\s[0-9]{3})+(?:\.[0-9]+)?")
_SUMMARY_ROW_LABEL_PATTERN: Final = re.compile(
    r"(?:(?:grand |sub)?totals?|sum|average|summe|gesamt\w*|ergebnis):?", re.IGNORECASE
)
"""Matches the label of a trailing summary row, such as "Total"."""
_SCIENTIFIC_NOTATION_PATTERN: Final = re.compile(r"[0-9]+(?:\.[0-9]+)?[eE][+-]?[0-9]{1,2}")


class CsvColumnSpec(Struct, frozen=True):
    """A known CSV column."""

    names: tuple[str, ...]
    """The accepted headers."""
    units: Mapping[str, str] = {}
    """Maps a unit in the header to a suffix for the values. With ``{"gib": "Gi"}``, 4 becomes 4Gi."""


class CsvCell(Struct, frozen=True, gc=False):
    """A cell value. ``unit`` is the unit from the column header, or empty."""

    text: str
    unit: str


class CsvTable:
    """A parsed CSV file: its data rows, and warnings about anything that was ignored."""

    def __init__(self, data: bytes, source: str, columns: Mapping[str, CsvColumnSpec], key: str) -> None:
        """``key`` is the required column that identifies the header row. Raises ConfigFileError."""
        self.source = source
        self.warnings: list[str] = []
        text = decode_config_text(data, source)
        hint = _SEPARATOR_HINT.match(text)
        self._text = text[hint.end() :] if hint else text
        self._above = 1 if hint else 0
        separators = hint[1] if hint else _SEPARATORS
        for separator in separators:
            self.separator = separator
            if self._find_header_row(columns, key):
                return
        allowed = ", ".join(columns)
        raise ConfigFileError(
            source, 1, "", f"there is no header with the column {key}; the columns are {allowed}"
        )

    def _find_header_row(self, columns: Mapping[str, CsvColumnSpec], key: str) -> bool:
        for row, (line, cells) in enumerate(islice(self._iter_rows(), _TITLE_ROWS)):
            found = [_match_column(cell, columns) for cell in cells]
            if any(name == key for name, _ in found):
                names = [name for name, _ in found if name]
                if twice := next((name for name in names if names.count(name) > 1), None):
                    raise ConfigFileError(self.source, line, twice, "two columns have this meaning")
                self._header, self._columns = row, found
                if unused := [
                    cell.strip() for cell, (name, _) in zip(cells, found, strict=True) if cell and not name
                ]:
                    self.warn(0, "", f"these columns are not used: {', '.join(unused)}")
                return True
        return False

    def warn(self, line: int, column: str, why: str) -> None:
        self.warnings.append(format_with_location(self.source, line, column, why))

    def __iter__(self) -> Iterator[tuple[int, dict[str, CsvCell]]]:
        """Yields each data row's line number and its non-empty cells, keyed by column name."""
        lines = [
            each for each in islice(self._iter_rows(), self._header + 1, None) if "".join(each[1]).strip()
        ]
        if len(lines) > 1 and _SUMMARY_ROW_LABEL_PATTERN.fullmatch(
            label := next(filter(None, map(str.strip, lines[-1][1])))
        ):
            why = f"the row {label} seems to sum up the others: delete it, or rename it"
            raise ConfigFileError(self.source, lines[-1][0], "", why)
        for line, cells in lines:
            row = {
                name: CsvCell(text.strip(), unit)
                for text, (name, unit) in zip(cells, self._columns, strict=False)
                if name and text.strip()
            }
            if row:
                yield line, row

    def _iter_rows(self) -> Iterator[tuple[int, list[str]]]:
        reader = csv.reader(io.StringIO(self._text), delimiter=self.separator)
        try:
            for cells in reader:
                yield reader.line_num + self._above, cells
        except csv.Error as error:
            raise ConfigFileError(self.source, reader.line_num + self._above, "", str(error)) from None

    def normalize_number(self, text: str) -> str:
        """Rewrites a number to use a decimal point. Raises ValueError for a number such as 1,234, whose
        separator could be either decimal or thousands.
        """
        if _AMBIGUOUS_NUMBER.fullmatch(text) and ("," in text or self.separator != ","):
            raise ValueError(
                f"{text} can be {text.replace(',', '.')} or {re.sub('[.,]', '', text)}: save it without separators "
                "of thousands, and with fewer or more than three decimals"
            )
        text = text.replace(",", ".")
        if _SPACE_GROUPED_NUMBER_PATTERN.fullmatch(text):
            return re.sub(r"\s", "", text)
        return format(Decimal(text), "f") if _SCIENTIFIC_NOTATION_PATTERN.fullmatch(text) else text


def _match_column(cell: str, columns: Mapping[str, CsvColumnSpec]) -> tuple[str, str]:
    """Returns (column name, unit) for a header cell of a CSV file. A header with a slash names an extended
    resource and is used as the column name.
    """
    written = " ".join(cell.casefold().replace("_", " ").replace("-", " ").split())
    if "/" in written:
        return cell.strip(), ""
    for name, column in columns.items():
        if written in column.names:
            return name, ""
        unit = _HEADER_WITH_UNIT_PATTERN.fullmatch(written)
        if unit and unit[1] in column.names and unit[2] in column.units:
            return name, column.units[unit[2]]
    return "", ""
