"""Flags whose value is a list of ``NAME=true`` and ``NAME=false``."""

from collections.abc import Iterator

import click

from kube.api.releases.features import CHANGES, LATEST
from kube.cli.errors import warn
from kube.cli.flags.text import listed


def chosen_gates(text: str, flag: str) -> dict[str, bool]:
    """Parses ``--feature-gates`` without validating the names. Warns about gates that have no client-visible effect."""
    gates = dict(switches(flag, text))
    warn(
        f"{flag}: {name} has no effect: it does not change any API response"
        for name, is_on in gates.items()
        if name in CHANGES and CHANGES[name].effect == "none" and is_on != (name in LATEST)
    )
    return gates


def switches(flag: str, text: str) -> Iterator[tuple[str, bool]]:
    for part in listed(text):
        name, _, value = part.partition("=")
        if value.lower() not in ("", "true", "false"):
            raise click.UsageError(f"{flag}: write {name}=true or {name}=false, not {part!r}")
        yield name, value.lower() != "false"
