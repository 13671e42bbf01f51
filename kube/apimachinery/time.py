"""Times and durations, always in canonical form. Absent times are None in API types.

Semantics: k8s.io/apimachinery/pkg/apis/meta/v1 (Time, MicroTime, Duration) and Go's `time` package.
"""

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from math import inf
from typing import Final, Self, cast

from kube.apimachinery.amounts import Amount, AmountValue
from kube.apimachinery.gofmt import quote
from kube.apimachinery.scalar import TypingOnlyStrMetaclass
from kube.base.cache import memoize

_RFC3339: Final = "2006-01-02T15:04:05Z07:00"
_RFC3339_MICRO: Final = "2006-01-02T15:04:05.000000Z07:00"
_CANONICAL: Final = re.compile(
    r"[0-9]{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|1[0-9]|2[0-8])T(?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]Z",
    re.ASCII,
)
_TIMESTAMP_PARTS_RE: Final = re.compile(
    r"([0-9]{4})-([0-9]{2})-([0-9]{2})T([0-9]{1,2}):([0-9]{2}):([0-9]{2})(?:[.,]([0-9]+))?(Z|[+-][0-9]{2}:[0-9]{2})",
    re.ASCII,
)
_CACHE_SIZE: Final = 512
_MAX_CLOCK_SKEW: Final = 600.0
"""The assumed maximum clock skew between the machines of a cluster, in seconds."""
_EPOCH: Final = datetime(1970, 1, 1)  # noqa: DTZ001  # naive UTC, so that isoformat() omits the offset
_MIN_UNIX_SECONDS: Final = -62_135_596_800
_MAX_UNIX_SECONDS: Final = 253_402_300_799
"""The Unix timestamp of the last second of the year 9999."""


class TimeError(ValueError):
    """Raised for an invalid time or duration. The message matches that of Go's `time` package."""


_ZERO_TIMES: Final = frozenset(("0001-01-01T00:00:00Z", "0001-01-01T00:00:00.000000Z"))
"""Go's zero values of Time and MicroTime."""


class _ZeroTime(str):
    """The type of ``ZERO_TIME``. It is needed because some API rules treat an explicit zero time differently
    from an unset time.
    """

    __slots__ = ()

    def __bool__(self) -> bool:
        return False

    def __reduce__(self) -> str:
        return "ZERO_TIME"


ZERO_TIME: Final = cast("Time", _ZeroTime(min(_ZERO_TIMES)))
"""The value of a field that is explicitly set to the zero time. It is falsy but not None, and is encoded as null."""


class Time(str, metaclass=TypingOnlyStrMetaclass):
    """An RFC 3339 timestamp in UTC with whole seconds: `2026-01-31T23:59:59Z`. Fractions are truncated, and
    offsets converted to UTC.
    """

    __slots__ = ()

    def __new__(cls, value: str | datetime) -> Self:
        if isinstance(value, datetime):
            if value.utcoffset() is None:
                raise TimeError("a time needs a time zone, as in client.now() or datetime.now(UTC)")
            value = value.astimezone(UTC).isoformat()
        return cast("Self", canonical_time(value))


class MicroTime(str, metaclass=TypingOnlyStrMetaclass):
    """An RFC 3339 timestamp in UTC with exactly six fractional digits: `2026-01-31T23:59:59.000000Z`."""

    __slots__ = ()

    def __new__(cls, value: str) -> Self:
        return cast("Self", canonical_micro_time(value))


class _DurationAmount(Amount):
    __slots__ = ()

    @classmethod
    def _measure(cls, value: object) -> int | None:
        if isinstance(value, timedelta):
            return value // timedelta(microseconds=1) * 1000
        if isinstance(value, str):
            with suppress(TimeError):
                return duration_nanoseconds(value)
        return 0 if value == 0 else None  # sum() starts with 0

    def _with_units(self, units: int) -> Self:
        return cast("Self", decode_duration(format_duration(units)))

    def _is_prose(self, other: object) -> bool:
        if isinstance(other, str) and _TIMESTAMP_PARTS_RE.fullmatch(other):
            raise TypeError(
                "to add these, write datetime.fromisoformat(time) + kube.parse_duration(duration)"
            )
        return super()._is_prose(other)


class _DurationValue(_DurationAmount, AmountValue):
    """The class of each ``Duration`` at run time."""


class Duration(_DurationAmount, metaclass=TypingOnlyStrMetaclass):
    """A duration in Go's format: `1h30m0s`, `1.5s`, `250ms`, `0s`. Its ordering and arithmetic are numeric."""

    __slots__ = ()

    def __new__(cls, value: str | timedelta) -> Self:
        if isinstance(value, timedelta):
            value = f"{value // timedelta(microseconds=1)}us"
        return cast("Self", decode_duration(value))


def canonical_time(text: str) -> str:
    if _CANONICAL.fullmatch(text):
        return text
    return f"{_parse_timestamp(text, _RFC3339).replace(microsecond=0, tzinfo=None).isoformat()}Z"


def canonical_micro_time(text: str) -> str:
    moment = _parse_timestamp(text, _RFC3339_MICRO).replace(tzinfo=None)
    return f"{moment.isoformat(timespec='microseconds')}Z"


@memoize(_CACHE_SIZE)
def decode_time(text: str) -> str:
    """Returns the canonical form of a Time field. Raises TimeError if it is invalid or the zero time."""
    return _require_time_is_set(canonical_time(text))


@memoize(_CACHE_SIZE)
def decode_micro_time(text: str) -> str:
    """Returns the canonical form of a MicroTime field. Raises TimeError if it is invalid or the zero time."""
    return _require_time_is_set(canonical_micro_time(text))


def _require_time_is_set(moment: str) -> str:
    if is_zero_time(moment):
        raise TimeError("the time is not set")
    return moment


def is_zero_time(moment: str) -> bool:
    """Returns whether a canonical Time or MicroTime is Go's zero value, which usually means unset."""
    return moment in _ZERO_TIMES


def _parse_timestamp(text: str, layout: str) -> datetime:
    match = _TIMESTAMP_PARTS_RE.fullmatch(text)
    if match is None or (layout is _RFC3339_MICRO and len(match[7] or "") != 6):
        raise _build_time_parse_error(text, layout)
    year, month, day, hour, minute, second, fraction, zone = match.groups()
    micro = int((fraction or "0")[:6].ljust(6, "0"))
    try:
        local = datetime(
            int(year), int(month), int(day), int(hour), int(minute), int(second), micro, tzinfo=UTC
        )
        return local - _parse_zone_offset(zone)
    except ValueError, OverflowError:
        raise _out_of_range_error(text, match) from None


def _parse_zone_offset(zone: str) -> timedelta:
    if zone == "Z":
        return timedelta()
    hours, minutes = int(zone[1:3]), int(zone[4:6])
    if hours > 24 or minutes > 59:
        raise ValueError(zone)
    span = timedelta(hours=hours, minutes=minutes)
    return -span if zone[0] == "-" else span


_TIME_FIELD_RANGES: Final = (
    ("month", 2, 1, 12),
    ("hour", 4, 0, 23),
    ("minute", 5, 0, 59),
    ("second", 6, 0, 59),
)


def _out_of_range_error(text: str, match: re.Match[str]) -> TimeError:
    for name, group, low, high in _TIME_FIELD_RANGES:
        if not low <= int(match[group]) <= high:
            return TimeError(f"parsing time {quote(text)}: {name} out of range")
    zone = match[8]
    if zone != "Z" and (int(zone[1:3]) > 24 or int(zone[4:6]) > 59):
        part = "hour" if int(zone[1:3]) > 24 else "minute"
        return TimeError(f"parsing time {quote(text)}: time zone offset {part} out of range")
    return TimeError(f"parsing time {quote(text)}: day out of range")


_LAYOUT_ELEMENT_RE: Final = re.compile(r"2006|01|02|15|04|05|\.000000|Z07:00|[-T:]")
_ELEMENT_PATTERN: Final = frozendict(
    {
        "2006": re.compile(r"[0-9]{4}", re.ASCII),
        ".000000": re.compile(r"\.[0-9]{6}(?![0-9])", re.ASCII),
        "Z07:00": re.compile(r"Z|[+-][0-9]{2}:[0-9]{2}", re.ASCII),
    }
)
_TWO_DIGITS: Final = re.compile(r"[0-9]{2}", re.ASCII)
_ANY_FRACTION: Final = re.compile(r"\.[0-9]+", re.ASCII)


def _build_time_parse_error(text: str, layout: str) -> TimeError:
    """Returns Go's parse error, which names the first layout element that the input does not match."""
    rest = text
    for element in _LAYOUT_ELEMENT_RE.findall(layout):
        if element.isdigit() and element != "2006":
            pattern = _TWO_DIGITS
        else:
            pattern = _ELEMENT_PATTERN.get(element) or re.compile(re.escape(element))
        match = pattern.match(rest)
        if match is None:
            return TimeError(
                f"parsing time {quote(text)} as {quote(layout)}: cannot parse {quote(rest)} as {quote(element)}"
            )
        rest = rest[match.end() :]
        if element == "05" and layout is _RFC3339 and (fraction := _ANY_FRACTION.match(rest)):
            rest = rest[fraction.end() :]
    return TimeError(f"parsing time {quote(text)}: extra text: {quote(rest)}")


def to_seconds(moment: Time | MicroTime) -> float:
    """Returns the time in seconds since the epoch."""
    return datetime.fromisoformat(moment).timestamp()


def elapsed_seconds(since: float, now: float) -> float:
    """Returns the seconds between two Unix timestamps.

    If ``since`` is over ten minutes in the future, the clock was probably set back. The result is then
    infinity, so that timeouts still expire.
    """
    return inf if since > now + _MAX_CLOCK_SKEW else now - since


@memoize(_CACHE_SIZE)
def _from_whole_seconds(seconds: int) -> Time:
    moment = _EPOCH + timedelta(seconds=min(max(seconds, _MIN_UNIX_SECONDS), _MAX_UNIX_SECONDS))
    return cast("Time", f"{moment.isoformat()}Z")


def time_from_unix_seconds(seconds: float) -> Time:
    """Converts a Unix timestamp to a Time, dropping the fraction. Equal results are shared through a cache.

    The result is clamped to the years 0001 to 9999.
    """
    return _from_whole_seconds(int(seconds // 1))


def micro_time_from_unix_seconds(seconds: float) -> MicroTime:
    """Converts a Unix timestamp to a MicroTime, clamped to the years 0001 to 9999."""
    whole, micros = divmod(round(seconds * 1e6), 1_000_000)
    # Add a million and drop the leading 1 to get six digits. This is faster than a format specifier.
    return f"{_from_whole_seconds(whole)[:-1]}.{str(micros + 1_000_000)[1:]}Z"  # type: ignore[return-value]  # cast() is slow


_NANOSECONDS_PER_UNIT: Final = frozendict(
    {
        "ns": 1,
        "us": 10**3,
        "\u00b5s": 10**3,
        "\u03bcs": 10**3,
        "ms": 10**6,
        "s": 10**9,
        "m": 60 * 10**9,
        "h": 3600 * 10**9,
    }
)
_NUMBER_AND_UNIT_RE: Final = re.compile(r"([0-9]*)(\.[0-9]*)?([^0-9.]*)", re.ASCII)
_MAX_INT64: Final = 2**63 - 1


def duration_nanoseconds(text: str) -> int:
    """Parses a duration into nanoseconds, like Go's `time.ParseDuration`. Raises TimeError."""
    body = text[1:] if text[:1] in ("-", "+") else text
    if body == "0":
        return 0
    if not body:
        raise TimeError(f"time: invalid duration {quote(text)}")
    total = position = 0
    while position < len(body):
        match = cast("re.Match[str]", _NUMBER_AND_UNIT_RE.match(body, position))
        whole, fraction, unit = match[1], (match[2] or "")[1:], match[3]
        if not whole and not fraction:
            raise TimeError(f"time: invalid duration {quote(text)}")
        if not unit:
            raise TimeError(f"time: missing unit in duration {quote(text)}")
        if unit not in _NANOSECONDS_PER_UNIT:
            raise TimeError(f"time: unknown unit {quote(unit)} in duration {quote(text)}")
        if len(whole) > 19:
            raise TimeError(f"time: invalid duration {quote(text)}")
        fraction = fraction[:18]
        total += int(whole or "0") * _NANOSECONDS_PER_UNIT[unit] + int(
            fraction or "0"
        ) * _NANOSECONDS_PER_UNIT[unit] // 10 ** len(fraction)
        position = match.end()
    if total > _MAX_INT64 + (text[0] == "-"):
        raise TimeError(f"time: invalid duration {quote(text)}")
    return -total if text[0] == "-" else total


@memoize(_CACHE_SIZE)
def duration_seconds(duration: Duration) -> float:
    return duration_nanoseconds(duration) / 1e9


def duration_from_seconds(seconds: float) -> Duration:
    return cast("Duration", _DurationValue.from_canonical(format_duration(round(seconds * 1e9))))


@memoize(_CACHE_SIZE)
def decode_duration(text: str) -> str:
    """Returns the ``Duration`` for a string. Raises TimeError."""
    return _DurationValue.from_canonical(canonical_duration(text))


def canonical_duration(text: str) -> str:
    return format_duration(duration_nanoseconds(text))


def format_duration(nanoseconds: int) -> str:
    """Formats a duration like Go: in hours, minutes and seconds, or in one smaller unit if it is below a second."""
    if nanoseconds == 0:
        return "0s"
    sign, span = ("-", -nanoseconds) if nanoseconds < 0 else ("", nanoseconds)
    if span < 10**9:
        unit, size = next(
            (unit, size) for unit, size in (("ns", 1000), ("\u00b5s", 10**6), ("ms", 10**9)) if span < size
        )
        return f"{sign}{_format_decimal(span, size // 1000)}{unit}"
    minutes, rest = divmod(span, 60 * 10**9)
    hours, minutes = divmod(minutes, 60)
    text = f"{_format_decimal(rest, 10**9)}s"
    if minutes or hours:
        text = f"{minutes}m{text}"
    if hours:
        text = f"{hours}h{text}"
    return sign + text


def _format_decimal(amount: int, unit: int) -> str:
    whole, fraction = divmod(amount, unit)
    if not fraction:
        return str(whole)
    return f"{whole}.{fraction:0{len(str(unit)) - 1}d}".rstrip("0")
