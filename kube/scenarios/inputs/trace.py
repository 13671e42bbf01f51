"""Parses a trace: a CSV table in which each row is a task or a group of identical tasks.
docs/reference/scenario-files.md lists the columns. Does no I/O.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime
from math import inf
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.validation.scheduling_v1 import HIGHEST_USER_PRIORITY
from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.quantity import NANO, Quantity, parse_quantity
from kube.cri.simulated import annotation_values
from kube.scenarios.inputs.arrivals import TracePodBatch
from kube.scenarios.inputs.spreadsheet import CsvCell, CsvColumnSpec, CsvTable

_UNITS_OF_TIME: Final = {
    **dict.fromkeys(("s", "sec", "seconds"), "s"),
    **dict.fromkeys(("ms", "milliseconds"), "ms"),
    **dict.fromkeys(("min", "minutes"), "min"),
    **dict.fromkeys(("h", "hours"), "h"),
    **dict.fromkeys(("d", "days"), "d"),
}
COLUMNS: Final = {
    "time": CsvColumnSpec(
        ("time", "arrival", "arrival time", "start", "creation time", "submit time"), _UNITS_OF_TIME
    ),
    "duration": CsvColumnSpec(("duration", "run time", "runtime"), _UNITS_OF_TIME),
    "end": CsvColumnSpec(("end", "end time", "deletion time"), _UNITS_OF_TIME),
    "cpu": CsvColumnSpec(("cpu", "cpus", "cores"), {"milli": "m", "m": "m", "millicores": "m", "cores": " "}),
    "memory": CsvColumnSpec(
        ("memory", "mem", "ram"),
        {"kib": "Ki", "mib": "Mi", "gib": "Gi", "kb": "k", "mb": "M", "gb": "G", "bytes": " "},
    ),
    "gpu": CsvColumnSpec(("gpu", "gpus", "num gpu")),
    "count": CsvColumnSpec(("count", "pods", "replicas")),
    "priority": CsvColumnSpec(("priority",)),
}
_RESOURCES: Final = frozendict({"cpu": "cpu", "memory": "memory", "gpu": "nvidia.com/gpu"})
"""Maps column names to the resources that they request. Any other resource needs a column with its fully
qualified name.
"""
_CLOCK_TIME_PATTERN: Final = re.compile(r"([0-9]+):([0-5][0-9]):([0-5][0-9](?:[.,][0-9]+)?)")
_DATE: Final = re.compile(r"([0-9]{4})([-/.])([0-9]{2})\2([0-9]{2}(?:[T ][0-9]{2}:[0-9]{2}.*)?)")
_SINGLE_DIGIT_HOUR_PATTERN: Final = re.compile(r" (?=[0-9]:)")
_DAY_FIRST_DATE_PATTERN: Final = re.compile(
    r"([0-9]{1,2})\.([0-9]{1,2})\.([0-9]{4}|[0-9]{2})(?:\.? ([0-9]{1,2}:.*))?"
)
"""Matches dotted dates such as 31.01.2026, which are day-first in all locales."""
_SLASHED_DATE_PATTERN: Final = re.compile(r"([0-9]{1,2})/([0-9]{1,2})/([0-9]{4}|[0-9]{2})( [0-9]{1,2}:.*)?")
"""Matches dates such as 01/02/2026, in which the day or the month may come first."""
_TWELVE_HOUR_PATTERN: Final = re.compile(
    r"(?<![0-9:])(0?[1-9]|1[0-2])(:[0-5][0-9])(:[0-9.]+)?\s*([AP])M$", re.IGNORECASE
)
_SPREADSHEET_DATE_PATTERN: Final = re.compile(r"([0-9]{5})(?:[.,][0-9]+)?")
_SERIAL_DAYS: Final = range(37145, 54789)
"""Spreadsheet serial dates (days since 1900) from September 2001 to 2049."""
_UNIX_EPOCH_SPREADSHEET_DAY: Final = 25569
_DAY: Final = 86400
_MIN_UNIX_TIMESTAMP: Final = 1e9
"""Times at or above this value are treated as Unix timestamps."""
_MAX_TIMESTAMP_SECONDS: Final = 1e11
"""Timestamps at or above this value are assumed to be in milliseconds, microseconds or nanoseconds. In
seconds, they would be in the year 5138 or later.
"""
_MAX_COUNT: Final = 150_000
"""The most pods that Kubernetes supports in a cluster."""
_MIN_MEMORY_BYTES: Final = 1 << 20


class WorkloadTrace(Struct, frozen=True):
    tasks: tuple[TracePodBatch, ...]
    """The batches of pods in the trace, sorted by time."""
    warnings: tuple[str, ...]
    """Warnings about input that was ignored."""


def read(data: bytes, source: str) -> WorkloadTrace:
    """Parses a trace. Dates are converted to offsets from the earliest date. Raises ConfigFileError."""
    return _parse_table(CsvTable(data, source, COLUMNS, "time"))


def parse_cpu_usage_series(data: bytes, source: str) -> WorkloadTrace:
    """Parses a CSV time series of CPU usage into a trace. Each row's value becomes a ``cpu`` request. Raises
    ConfigFileError.
    """
    columns = {"time": replace(COLUMNS["time"], names=("time", "timestamp", "date")), "cpu": COLUMNS["cpu"]}
    return _parse_table(CsvTable(data, source, columns, "time"), required="cpu")


def _parse_table(table: CsvTable, required: str = "time") -> WorkloadTrace:
    tasks, dates = list[TracePodBatch](), 0
    rows = list(table)
    _rewrite_slashed_dates(table.source, rows)
    _reject_serial_dates(table.source, rows)
    for line, cells in rows:
        row = _TraceCsvRowParser(table, line, cells)
        task = row.parse_task()
        if required not in cells:
            raise row.column_error(required, "the value is missing")
        dates += task.at >= _MIN_UNIX_TIMESTAMP
        if 0 < dates <= len(tasks):
            raise row.column_error("time", "either all times are dates, or none is")
        tasks.append(task)
    if not tasks:
        raise ConfigFileError(table.source, 0, "", "there are no rows below the header")
    endless = [line for (line, _), task in zip(rows, tasks, strict=True) if task.duration is None]
    if 0 < len(endless) < len(tasks):
        effect = "their pods keep running, unless the workload has a manifest"
        table.warn(
            endless[0],
            "duration",
            f"{len(endless):,} of {len(tasks):,} rows have no duration or end: {effect}",
        )
    tasks.sort(key=lambda task: task.at)
    if dates:
        first = tasks[0].at
        tasks = [replace(task, at=task.at - first) for task in tasks]
    return WorkloadTrace(tuple(tasks), tuple(table.warnings))


def _rewrite_slashed_dates(source: str, rows: list[tuple[int, dict[str, CsvCell]]]) -> None:
    """Writes dates with slashes as dotted ones, unless the order of the day and the month is ambiguous."""
    dates = [
        (cells, name, date)
        for _, cells in rows
        for name in ("time", "end")
        if name in cells and (date := _SLASHED_DATE_PATTERN.fullmatch(cells[name].text))
    ]
    days = {group: date[0] for *_, date in dates for group in (1, 2) if int(date[group]) > 12}
    if len(set(days.values())) > 1:
        problem = f"{days[1]} has the day first, but {days[2]} the month: use one order for all dates"
        raise ConfigFileError(source, 0, "", problem)
    if days or all(int(date[1]) == int(date[2]) for *_, date in dates):
        template = r"\1.\2.\3\4" if 1 in days else r"\2.\1.\3\4"
        for cells, name, date in dates:
            cells[name] = replace(cells[name], text=date.expand(template))


def _reject_serial_dates(source: str, rows: list[tuple[int, dict[str, CsvCell]]]) -> None:
    times = [cells[name] for _, cells in rows for name in ("time", "end") if name in cells]
    serials = (None if each.unit else _SPREADSHEET_DATE_PATTERN.fullmatch(each.text) for each in times)
    if times and all(each and int(each[1]) in _SERIAL_DAYS for each in serials):
        why = (
            f"{times[0].text} can be seconds, or a spreadsheet's date (days since 1900): "
            "add (s) or (days) to the names of the columns with times"
        )
        raise ConfigFileError(source, rows[0][0], "time", why)


class _TraceCsvRowParser:
    def __init__(self, table: CsvTable, line: int, cells: dict[str, CsvCell]) -> None:
        self._table = table
        self._line = line
        self._cells = cells

    def column_error(self, column: str, why: str) -> ConfigFileError:
        return ConfigFileError(self._table.source, self._line, column, why)

    def parse_task(self) -> TracePodBatch:
        """Parses the row. Raises ConfigFileError if a value is missing or invalid."""
        at = self._parse_cell("time", _parse_time, _TIME_FORMAT_HELP)
        if at is None:
            raise self.column_error("time", "the value is missing")
        duration, end = (
            self._parse_cell("duration", _parse_duration, _DURATION_FORMAT_HELP),
            self._parse_cell("end", _parse_time, _TIME_FORMAT_HELP),
        )
        if duration is None and end is not None:
            if end < at:
                raise self.column_error("end", "it is before the time of the row")
            duration = end - at
        return TracePodBatch(
            at=at,
            duration=duration,
            requests={
                _RESOURCES.get(name, name): self._parse_cell(
                    name, _parse_memory if name == "memory" else _parse_request, _QUANTITY_FORMAT_HELP
                )
                for name in self._cells
                if name in _RESOURCES or "/" in name
            },
            count=self._parse_cell("count", _parse_count, f"a whole number from 1 to {_MAX_COUNT:,}", 1),
            priority=self._parse_cell(
                "priority", _parse_priority, f"a whole number up to {HIGHEST_USER_PRIORITY}"
            ),
        )

    def _parse_cell(
        self, column: str, parse: Callable[[str, str], Any], allowed: str, default: Any = None
    ) -> Any:
        cell = self._cells.get(column)
        if cell is None:
            return default
        try:
            return parse(self._normalize_number(cell.text), "" if cell.text[-1].isalpha() else cell.unit)
        except _AmbiguousValueError as error:
            raise self.column_error(column, str(error)) from None
        except ValueError:
            raise self.column_error(column, f"{cell.text!r} is not {allowed}") from None

    def _normalize_number(self, text: str) -> str:
        try:
            return self._table.normalize_number(text)
        except ValueError as error:
            raise _AmbiguousValueError(str(error)) from None


class _AmbiguousValueError(ValueError):
    """A value can be read in two ways. The message says how to write it unambiguously."""


_TIME_FORMAT_HELP: Final = "a time such as 90, 1m30s, 0:01:30 or 2026-01-31 08:00"
_DURATION_FORMAT_HELP: Final = "a duration such as 90, 1m30s, 0:01:30 or forever"
_QUANTITY_FORMAT_HELP: Final = "an amount such as 2, 0.5, 500m or 4Gi"


def _parse_duration(text: str, unit: str) -> float:
    if clock := _CLOCK_TIME_PATTERN.fullmatch(text):
        return int(clock[1]) * 3600 + int(clock[2]) * 60 + float(clock[3])
    if re.fullmatch(r"[0-9]+:[0-9]{2}", text):
        raise _AmbiguousValueError(f"{text} can be minutes or hours: write 0:{text} or {text}:00")
    if unit == "d":
        return _parse_duration(text, "h") * 24
    ((low, high),) = annotation_values.parse_durations(f"{text}{unit}")
    if low != high:
        raise ValueError(text)
    return low


def _parse_time(text: str, unit: str) -> float:
    if clock_time := _TWELVE_HOUR_PATTERN.search(text):
        hour, minute, second, half = clock_time.groups(":00")
        hours = int(hour) % 12 + (12 if half in "Pp" else 0)
        text = f"{text[: clock_time.start()]}{hours:02}{minute}{second}"
    if written := _DAY_FIRST_DATE_PATTERN.fullmatch(text):
        day, month, year, clock = written.groups("0:00")
        text = f"{year if len(year) == 4 else f'20{year}'}-{month:0>2}-{day:0>2} {clock}"
    if written := _DATE.fullmatch(_SINGLE_DIGIT_HOUR_PATTERN.sub(" 0", text)):
        date = datetime.fromisoformat("-".join(written.group(1, 3, 4)))
        return (date if date.tzinfo else date.replace(tzinfo=UTC)).timestamp()
    if re.match(r"[0-9]+[/.][0-9]+[/.][0-9]{2}", text):
        raise _AmbiguousValueError(
            f"the day and the month of {text} can't be told apart: write 2026-01-31 08:00"
        )
    seconds = _parse_duration(text, unit)
    if seconds == inf:
        raise ValueError(text)
    if unit == "d" and seconds >= _SERIAL_DAYS.start * _DAY:
        return round(seconds - _UNIX_EPOCH_SPREADSHEET_DAY * _DAY)
    while seconds >= _MAX_TIMESTAMP_SECONDS:
        seconds /= 1000
    return seconds


def _parse_integer(text: str, _: str) -> int:
    number = float(text)
    if not number.is_integer():
        raise ValueError(text)
    return int(number)


def _parse_priority(text: str, unit: str) -> int:
    if abs(number := _parse_integer(text, unit)) > HIGHEST_USER_PRIORITY:
        raise ValueError(text)
    return number


def _parse_count(text: str, unit: str) -> int:
    if not 1 <= (number := _parse_integer(text, unit)) <= _MAX_COUNT:
        raise ValueError(text)
    return number


def _parse_request(text: str, unit: str) -> str:
    if parse_quantity(amount := Quantity(f"{text}{unit}".strip())) < 0:
        raise ValueError(text)
    return amount


def _parse_memory(text: str, unit: str) -> str:
    """Parses a memory quantity. Also accepts forms such as ``4 GB`` and ``4 GiB``."""
    amount = _parse_request(re.sub(r"\s*([kKMGT]i?)B?$", r"\1", text), unit)
    if not unit and 0 < parse_quantity(Quantity(amount)) < _MIN_MEMORY_BYTES * NANO:
        if text.endswith("m"):
            raise _AmbiguousValueError(
                f"{text} are thousandths of a byte: write {text[:-1]}Mi or {text[:-1]}M"
            )
        if not text[-1].isalpha():
            raise _AmbiguousValueError(
                f"{text} are bytes: write {text}Mi or {text}Gi, or name the column memory (MiB)"
            )
    return amount
