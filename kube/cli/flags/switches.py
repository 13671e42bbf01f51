"""Flags whose value is a list of ``NAME=true`` and ``NAME=false``."""

from collections.abc import Iterator

import click

from kube.cli.flags.text import split_comma_list


def parse_bool_pairs(flag: str, text: str) -> Iterator[tuple[str, bool]]:
    for part in split_comma_list(text):
        name, _, value = part.partition("=")
        if value.lower() not in ("", "true", "false"):
            raise click.UsageError(f"{flag}: write {name}=true or {name}=false, not {part!r}")
        yield name, value.lower() != "false"
