"""Finds the rows that a threshold of --expect or of a workload file applies to. Does no I/O."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from math import inf

from kube.apimachinery.config_files import ConfigFieldError, suggest_name
from kube.bench import rows
from kube.bench.definition import Expectation
from kube.scenarios.inputs.values import RatePerSecond, SecondsWithUnit, decode_custom_value

PossibleRows = Mapping[str, Mapping[str, rows.PossibleRow]]
"""The rows by step and name. The rows of the whole run have the step ""."""
_VERB = re.compile(r"(requests:|operator) (?:get|list|watch|create|update|patch|delete\w*) [\w/-]+")


def parse_expectation(text: str, possible: PossibleRows) -> Expectation:
    """Reads a value of --expect. Raises ValueError."""
    found = re.fullmatch(r"(.+?) *([<>])= *(.+)", text.strip())
    if not found:
        raise ValueError("write a row, <= or >=, and a limit, as in 'p99 <= 2s' or 'requests: all <= 4'")
    name, sign, limit = found.groups()
    step = next((each for each in possible if name.startswith(f"{each}: ")), "")
    row = name.removeprefix(f"{step}: ")
    return Expectation(row=row, step=step, **{"min" if sign == ">" else "max": limit})


def resolve_expectation(
    given: Expectation, possible: PossibleRows, *, checks_direction: bool
) -> Iterator[rows.PlannedThreshold]:
    """Raises FieldError, or ValueError if no single field is wrong."""
    steps = [each for each in possible if each]
    if given.step and given.step not in steps:
        raise ConfigFieldError("step", f"there is no such step: {suggest_name(given.step, steps, 'steps')}")
    chosen = [given.step] if given.step else list(possible)
    matches = [(step, *found) for step in chosen if (found := _find_row(given.row, possible[step]))]
    if not matches:
        known = list(dict.fromkeys(row for step in chosen for row in possible[step]))
        raise ConfigFieldError("row", f"there is no such row: {suggest_name(given.row, known, 'rows')}")
    is_minimum = given.min is not None
    for step, row, measures in matches:
        unit = measures.unit
        if checks_direction and unit in ("1/s", "ms") and is_minimum != (unit == "1/s"):
            raise ValueError(f"{row} takes a limit such as {'max: 5s' if is_minimum else 'min: 100/s'}")
        try:
            limit = _parse_limit(given.min if is_minimum else given.max, unit)
        except ValueError as error:
            raise ConfigFieldError("min" if is_minimum else "max", str(error)) from None
        if not step:
            name = row
        elif (
            measures.is_cost and len(steps) == 1
        ):  # these costs are the whole run's, and are not listed twice
            name = rows.name_total(row)
        else:
            name = f"{step}: {row}"
        yield rows.PlannedThreshold(name, limit, is_minimum, step, measures)


def _find_row(name: str, possible: Mapping[str, rows.PossibleRow]) -> tuple[str, rows.PossibleRow] | None:
    """A percentile alone means the step's main time."""
    if name in rows.ALL_COLUMNS:
        mains = (
            rows.COPY_READY,
            rows.COPY_GONE,
            *(rows.LATENCIES[verb] for verb in ("create", "delete", "get")),
        )
        name = next((f"{each} {name}" for each in mains if f"{each} {name}" in possible), name)
    if found := _VERB.fullmatch(name):
        total = "requests: all" if found[1] == "requests:" else "operator requests"
        return (name, possible[total]) if total in possible else None
    return (name, possible[name]) if name in possible else None


def _parse_limit(value: object, unit: str) -> float:
    if unit == "ms":
        return float(1e3 * decode_custom_value(SecondsWithUnit, value))
    with suppress(ValueError):
        if 0 <= (number := float(re.sub(r"(MB|MiB?)$", "", str(value)))) < inf:
            return number
    if unit == "1/s":
        return float(decode_custom_value(RatePerSecond, value))
    raise ValueError(f"{value!r} is not a number of 0 or more. The unit is {unit}")
