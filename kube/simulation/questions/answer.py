"""What the questions have in common. Pure."""

from collections.abc import Callable, Mapping
from typing import Any

from msgspec import Struct

from kube.simulation.scenario.expectations import Outcome
from kube.simulation.scenario.result import Result

Run = Callable[[str, Mapping[str, Any]], Result]
"""Runs a scenario with this name and these fields on the cluster. Without ``duration`` it ends with its steps."""


class Answer(Struct, frozen=True, kw_only=True):
    outcome: Outcome
    summary: str
    headings: tuple[str, ...] = ()
    rows: tuple[tuple[str, ...], ...] = ()
    reasons: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    """What the model leaves out."""
