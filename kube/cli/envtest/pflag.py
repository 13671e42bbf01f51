"""Parses a command line like Go's pflag does for kube-apiserver. Invalid input raises UsageError."""

import csv
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import click

_TRUE: Final = ("1", "t", "T", "true", "TRUE", "True")
_FALSE: Final = ("0", "f", "F", "false", "FALSE", "False")


def parse_bool(text: str) -> bool:
    if text not in _TRUE + _FALSE:
        raise ValueError("write true or false")
    return text in _TRUE


def parse_int(text: str) -> int:
    """Parses an integer like Go, where a leading 0 means octal."""
    try:
        return int(text, 8 if re.fullmatch(r"[-+]?0[\d_]+", text) else 0)
    except ValueError:
        raise ValueError("write a whole number") from None


def parse_float(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise ValueError("write a number") from None


def parse_string_list(text: str) -> list[str]:
    """Parses a string list, which is one line of CSV."""
    try:
        return next(csv.reader([text], strict=True))
    except csv.Error as error:
        raise ValueError(str(error)) from None


def iter_flag_names_and_values(
    args: Sequence[str], is_switch: Mapping[str, bool]
) -> Iterator[tuple[str, str]]:
    """Yields each flag's name and value. ``is_switch`` maps every known flag to whether it is boolean and so
    takes no separate value.
    """
    rest = iter(args)
    for arg in rest:
        if arg in ("--", "-") or not arg.startswith("-"):
            arguments = rest if arg == "--" else [arg]
            if extra := [each for each in arguments if each]:
                raise click.UsageError(f'"kube-apiserver" does not take any arguments, got {extra[0]!r}')
            continue
        if arg.startswith("--"):
            name, equals, value = arg[2:].partition("=")
            name = name.replace("_", "-")
        elif arg[1] in "vh":
            name, equals, value = {"v": "v", "h": "help"}[arg[1]], arg[2:], arg[2:].removeprefix("=")
        else:
            raise click.UsageError(f"unknown shorthand flag: {arg[1]!r} in {arg}")
        if name not in is_switch:
            raise click.UsageError(f"unknown flag: --{name}")
        found = value if equals else "true" if is_switch[name] else next(rest, None)
        if found is None:
            raise click.UsageError(f"flag needs an argument: --{name}")
        yield name, found


def convert_flag_value(name: str, text: str, kind: Callable[[str], Any]) -> Any:
    try:
        return kind(text)
    except ValueError as error:
        raise click.UsageError(f'invalid argument "{text}" for "--{name}" flag: {error}') from None
