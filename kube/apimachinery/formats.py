"""Validators for the string formats of OpenAPI schemas.

Semantics: k8s.io/kube-openapi/pkg/validation/strfmt.
"""

import re
import unicodedata
from collections.abc import Callable, Mapping
from datetime import date
from functools import partial
from ipaddress import ip_address
from typing import Final

from kube.apimachinery.time import TimeError, duration_nanoseconds
from kube.apimachinery.url import parse_request_uri

_HEX: Final = "[0-9a-fA-F]"
_BYTE: Final = r"\s*(?:0|[1-9]\d?|1\d\d|2[0-4]\d|25[0-5])\s*"
_SHORT_NAME: Final = "[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
_LETTER: Final = r"[\w!#$%&'*+/=?^`{|}~-]|[^\x00-\x7f]"
_EMAIL_ATOM: Final = f"(?:{_LETTER})+"
_EMAIL_DOT_ATOM: Final = rf"{_EMAIL_ATOM}(?:\.{_EMAIL_ATOM})*"
_QUOTED: Final = r'"(?:[^"\\\x00-\x08\x0a-\x1f\x7f]|\\[\x20-\x7e])*"'
_ADDRESS: Final = rf"[ \t]*(?:{_EMAIL_DOT_ATOM}|{_QUOTED})@(?:{_EMAIL_DOT_ATOM}|\[([0-9a-fA-F.:]+)\])[ \t]*"
_EMAIL: Final = re.compile(rf"{_ADDRESS}|(?:{_LETTER}|[ \t.]|{_QUOTED})*<{_ADDRESS}>[ \t]*", re.ASCII)

_ISBN10: Final = re.compile(r"[0-9]{9}[0-9X]")
_ISBN13: Final = re.compile(r"[0-9]{13}")
_CREDIT_CARD: Final = re.compile(
    r"4[0-9]{12}(?:[0-9]{3})?|5[1-5][0-9]{14}|6(?:011|5[0-9][0-9])[0-9]{12}|3[47][0-9]{13}"
    r"|3(?:0[0-5]|[68][0-9])[0-9]{11}|(?:2131|1800|35[0-9]{3})[0-9]{11}"
)
_LABEL: Final = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_HOSTNAME: Final = re.compile(rf"[a-zA-Z0-9](?:-?[a-zA-Z0-9]{{0,62}})?|(?:{_LABEL}\.)+[a-zA-Z]{{2,63}}")
_LEADING_ZEROS: Final = re.compile(r"(?<![0-9a-fA-F:])0+(?=[0-9])")
_MAC_BYTES: Final = frozenset((6, 8, 20))
_MAC: Final = re.compile(
    rf"{_HEX}{{2}}(?:(?P<mark>[:-]){_HEX}{{2}}(?:(?P=mark){_HEX}{{2}})*)|{_HEX}{{4}}(?:\.{_HEX}{{4}})+|{_HEX}+"
)
_DATE: Final = re.compile("([0-9]{4})(-[0-9]{2}-[0-9]{2})")
_TIME_OF_DAY_RE: Final = re.compile(
    r"([0-9]{2}):([0-9]{2}):([0-9]{2})(?:.[0-9]+)?(?:z|[+-][0-9]{2}:[0-9]{2})"
)


def _make_regex_validator(pattern: str) -> Callable[[str], bool]:
    compiled = re.compile(pattern, re.ASCII)
    return lambda text: compiled.fullmatch(text) is not None


def _uuid_validator(version: str = _HEX, variant: str = _HEX) -> Callable[[str], bool]:
    return _make_regex_validator(
        rf"{_HEX}{{8}}-?{_HEX}{{4}}-?{version}{_HEX}{{3}}-?{variant}{_HEX}{{3}}-?{_HEX}{{12}}"
    )


def _is_parsable(parse: Callable[[str], object], text: str) -> bool:
    try:
        parse(text)
    except ValueError:
        return False
    return True


def _is_email(text: str) -> bool:
    match = _EMAIL.fullmatch(text)
    return match is not None and all(
        _is_ip_address(host, "", leading_zeros=False) for host in match.groups() if host
    )


def _is_hostname(text: str) -> bool:
    """Returns whether the string is a hostname. Any Unicode letter is allowed, and symbols such as `$` are
    allowed wherever a digit is.
    """
    plain = "".join(_HOSTNAME_CLASS.get(unicodedata.category(char)[0], char) for char in text)
    fits = len(text.encode()) <= 255 and all(len(label.encode()) <= 63 for label in text.split("."))
    return fits and _HOSTNAME.fullmatch(plain) is not None


_HOSTNAME_CLASS: Final = frozendict({"L": "a", "S": "0"})


def _is_ip_address(text: str, mark: str, leading_zeros: bool) -> bool:
    if mark not in text or "%" in text:
        return False
    return _is_parsable(ip_address, _LEADING_ZEROS.sub("", text) if leading_zeros and "." in text else text)


def _is_cidr(text: str) -> bool:
    address, _, bits = text.partition("/")
    if not (bits.isascii() and bits.isdecimal() and len(bits) < 9):
        return False
    if _is_ip_address(address, ":", leading_zeros=True):
        return int(bits) <= 128
    return _is_ip_address(address, ".", leading_zeros=True) and int(bits) <= 32


def _is_mac(text: str) -> bool:
    digits = re.sub("[:.-]", "", text)
    return len(digits) / 2 in _MAC_BYTES and _MAC.fullmatch(text) is not None


def _is_isbn10(text: str) -> bool:
    digits = _without_separators(text)
    if not _ISBN10.fullmatch(digits):
        return False
    return (
        sum(place * (10 if digit == "X" else int(digit)) for place, digit in enumerate(digits, 1)) % 11 == 0
    )


def _is_isbn13(text: str) -> bool:
    digits = _without_separators(text)
    if not _ISBN13.fullmatch(digits):
        return False
    return sum(int(digit) * (3 if place % 2 else 1) for place, digit in enumerate(digits)) % 10 == 0


def _without_separators(text: str) -> str:
    return re.sub(r"[\t\n\f\r -]+", "", text)


def _is_credit_card(text: str) -> bool:
    """Checks the card number's prefix, length and Luhn checksum."""
    digits = re.sub("[^0-9]+", "", text)
    if not _CREDIT_CARD.fullmatch(digits):
        return False
    doubled = (int(digit) * (2 if place % 2 else 1) for place, digit in enumerate(reversed(digits)))
    return sum(number // 10 + number % 10 for number in doubled) % 10 == 0


def is_date(text: str) -> bool:
    match = _DATE.fullmatch(text)
    if match is None:
        return False
    year = "2000" if match[1] == "0000" else match[1]  # Go accepts the year 0, but Python does not.
    return _is_parsable(date.fromisoformat, year + match[2])


def _is_date_time(text: str) -> bool:
    day, mark, rest = text.lower().partition("t")
    clock = _TIME_OF_DAY_RE.fullmatch(rest.split("t", 1)[0])
    return (
        bool(mark)
        and clock is not None
        and is_date(day)
        and clock[1] <= "23"
        and max(clock[2], clock[3]) <= "59"
    )


_NANOSECOND: Final = {"ns": 1, "us": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
_UNITS: Final = _NANOSECOND | {
    "\u00b5s": _NANOSECOND["us"],
    "hr": _NANOSECOND["h"],
    "d": 24 * _NANOSECOND["h"],
    "w": 7 * 24 * _NANOSECOND["h"],
    "wk": 7 * 24 * _NANOSECOND["h"],
}
_UNIT_PREFIXES: Final = frozendict(
    {
        "nano": "ns",
        "micro": "us",
        "milli": "ms",
        "sec": "s",
        "min": "m",
        "hour": "h",
        "day": "d",
        "week": "w",
    }
)
_NUMBER_AND_UNIT_RE: Final = re.compile("(?<![0-9])([0-9]++)[\t\n\f\r ]*([A-Za-z\u00b5]+)")


def parse_duration(text: str) -> int:
    """Parses a duration such as `1h30m` or `2 days 3 hours` into nanoseconds. Raises ValueError."""
    try:
        return duration_nanoseconds(text)
    except TimeError:
        pass
    known = [
        (int(count), unit)
        for count, name in _NUMBER_AND_UNIT_RE.findall(text)
        if (unit := _unit_nanoseconds(name.lower()))
    ]
    if not known:
        raise ValueError(f"unable to parse {text} as duration")
    return sum(count * unit for count, unit in known)


def _unit_nanoseconds(name: str) -> int:
    prefix = next((unit for start, unit in _UNIT_PREFIXES.items() if name.startswith(start)), name)
    return _UNITS.get(prefix, 0)


_LONG_NAME_VALIDATOR: Final = _make_regex_validator(rf"{_SHORT_NAME}(?:\.{_SHORT_NAME})*")
_SHORT_NAME_VALIDATOR: Final = _make_regex_validator(_SHORT_NAME)
_SSN: Final = _make_regex_validator("[0-9]{3}[- ]?[0-9]{2}[- ]?[0-9]{4}")

FORMATS: Final[Mapping[str, Callable[[str], bool]]] = frozendict(
    {
        "bsonobjectid": _make_regex_validator(rf"{_HEX}{{24}}"),
        "byte": _make_regex_validator(
            "(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{4})"
        ),
        "cidr": _is_cidr,
        "creditcard": _is_credit_card,
        "date": is_date,
        "datetime": _is_date_time,
        "duration": partial(_is_parsable, parse_duration),
        "email": _is_email,
        "hexcolor": _make_regex_validator(rf"#?(?:{_HEX}{{3}}|{_HEX}{{6}})"),
        "hostname": _is_hostname,
        "ipv4": lambda text: _is_ip_address(text, ".", leading_zeros=True),
        "ipv6": lambda text: _is_ip_address(text, ":", leading_zeros=False),
        "isbn": lambda text: _is_isbn10(text) or _is_isbn13(text),
        "isbn10": _is_isbn10,
        "isbn13": _is_isbn13,
        "k8slongname": lambda text: len(text) <= 253 and _LONG_NAME_VALIDATOR(text),
        "k8sshortname": lambda text: len(text) <= 63 and _SHORT_NAME_VALIDATOR(text),
        "mac": _is_mac,
        "password": lambda _: True,
        "rgbcolor": _make_regex_validator(rf"rgb\({_BYTE},{_BYTE},{_BYTE}\)"),
        "ssn": lambda text: len(text) == 11 and _SSN(text),
        "uri": partial(_is_parsable, parse_request_uri),
        "uuid": _uuid_validator(),
        "uuid3": _uuid_validator("3"),
        "uuid4": _uuid_validator("4", "[89abAB]"),
        "uuid5": _uuid_validator("5", "[89abAB]"),
    }
)
"""Maps each format name, without dashes, to its validator."""
