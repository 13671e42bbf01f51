"""Parsing, formatting and field access for timestamps and durations."""

import re
import zoneinfo
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from typing import Final

from kube.apimachinery.time import TimeError, duration_nanoseconds
from kube.cel.errors import EvaluationError
from kube.cel.values import DurationValue, Timestamp

_SECOND: Final = 10**9
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MIN_TIMESTAMP_SECONDS: Final = -62_135_596_800
_MAX_TIMESTAMP_SECONDS: Final = 253_402_300_799
"""The first and the last second of the years from 1 to 9999."""
_RFC3339: Final = re.compile(
    r"(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)(?:[.,](\d+))?(?:Z|([+-])(\d\d):(\d\d))", re.ASCII
)


def make_range_checked_timestamp(nanoseconds: int, offset: int = 0) -> Timestamp:
    """Creates a timestamp. Raises EvaluationError unless the year is between 1 and 9999."""
    if not _MIN_TIMESTAMP_SECONDS * _SECOND <= nanoseconds < (_MAX_TIMESTAMP_SECONDS + 1) * _SECOND:
        raise EvaluationError("timestamp overflow")
    return Timestamp(nanoseconds, offset)


def checked_duration(nanoseconds: int) -> DurationValue:
    if not -(1 << 63) <= nanoseconds < 1 << 63:
        raise EvaluationError("duration overflow")
    return DurationValue(nanoseconds)


def parse_timestamp(text: str) -> Timestamp | None:
    """Parses an RFC 3339 string. Returns None if it is invalid."""
    match = _RFC3339.fullmatch(text)
    if match is None:
        return None
    day, clock, fraction, sign, hours, minutes = match.groups()
    try:
        moment = datetime.fromisoformat(f"{day}T{clock}+00:00")
    except ValueError:
        return None
    offset = 0
    if sign:
        if int(hours) > 24 or int(minutes) > 59:
            return None
        offset = (int(hours) * 3600 + int(minutes) * 60) * (-1 if sign == "-" else 1)
    span = moment - _EPOCH
    seconds = span.days * 86400 + span.seconds - offset
    return make_range_checked_timestamp(seconds * _SECOND + int((fraction or "0")[:9].ljust(9, "0")), offset)


def parse_duration(text: str) -> DurationValue | None:
    """Parses a duration string such as `1h30m`. Returns None if it is invalid."""
    try:
        return DurationValue(duration_nanoseconds(text))
    except TimeError:
        return None


def to_local_datetime(moment: Timestamp, offset: int) -> datetime:
    """Converts a timestamp to a datetime at a UTC offset, dropping fractional seconds."""
    seconds = moment.nanoseconds // _SECOND
    try:
        return (_EPOCH + timedelta(seconds=seconds)).astimezone(timezone(timedelta(seconds=offset)))
    except OverflowError, ValueError:
        raise EvaluationError("timestamp overflow") from None


def format_timestamp(moment: Timestamp) -> str:
    text = to_local_datetime(moment, moment.offset).strftime("%Y-%m-%dT%H:%M:%S").zfill(19)
    fraction = f".{moment.nanoseconds % _SECOND:09d}".rstrip("0").rstrip(".")
    if not moment.offset:
        return f"{text}{fraction}Z"
    hours, minutes = divmod(abs(moment.offset) // 60, 60)
    return f"{text}{fraction}{'-' if moment.offset < 0 else '+'}{hours:02d}:{minutes:02d}"


def _zone_offset(moment: Timestamp, zone: str) -> int:
    """Returns the UTC offset in seconds for a time zone name or an offset string such as `-08:00`."""
    hours, colon, minutes = zone.partition(":")
    if colon:
        try:
            total = abs(int(hours)) * 60 + int(minutes)
        except ValueError as error:
            raise EvaluationError(f'strconv.Atoi: parsing "{hours}": invalid syntax') from error
        return -total * 60 if zone.startswith("-") else total * 60
    if zone in ("", "UTC"):
        return 0
    try:
        there = zoneinfo.ZoneInfo(zone)
        found = (_EPOCH + timedelta(seconds=moment.nanoseconds // _SECOND)).astimezone(there).utcoffset()
    except zoneinfo.ZoneInfoNotFoundError, ValueError, OSError, OverflowError:
        raise EvaluationError(f"unknown time zone {zone}") from None
    return round(found.total_seconds()) if found else 0


def build_timestamp_getter(read: Callable[[datetime], int]) -> Callable[..., int]:
    """Builds a getter for one timestamp field. The getter takes an optional time zone, which defaults to UTC."""

    def get_field(moment: Timestamp, zone: str = "UTC") -> int:
        return read(to_local_datetime(moment, _zone_offset(moment, zone)))

    return get_field


def get_milliseconds(moment: Timestamp, zone: str = "UTC") -> int:
    _zone_offset(moment, zone)
    return moment.nanoseconds % _SECOND // 1_000_000


def build_duration_getter(unit: int) -> Callable[[DurationValue], int]:
    """Builds a function that converts a duration to whole units, rounding towards zero."""

    def to_whole_units(span: DurationValue) -> int:
        return span // unit if span >= 0 else -(-span // unit)

    return to_whole_units
