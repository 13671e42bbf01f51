"""Flags whose value is a list of ``NAME=true`` and ``NAME=false``."""

from collections.abc import Iterator

import click

from kube.api.releases.features import FEATURE_SPECS, LATEST
from kube.cli.errors import warn
from kube.cli.flags.text import split_comma_list


def parse_feature_gates(text: str, flag: str) -> dict[str, bool]:
    """Parses ``--feature-gates`` without validating the names. Warns about gates that have no client-visible effect."""
    gates = dict(parse_bool_pairs(flag, text))
    warn(
        f"{flag}: {name} has no effect: it does not change any API response"
        for name, is_on in gates.items()
        if name in FEATURE_SPECS and FEATURE_SPECS[name].effect == "none" and is_on != (name in LATEST)
    )
    return gates


def parse_bool_pairs(flag: str, text: str) -> Iterator[tuple[str, bool]]:
    for part in split_comma_list(text):
        name, _, value = part.partition("=")
        if value.lower() not in ("", "true", "false"):
            raise click.UsageError(f"{flag}: write {name}=true or {name}=false, not {part!r}")
        yield name, value.lower() != "false"
