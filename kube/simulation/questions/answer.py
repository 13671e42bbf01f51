"""Types shared by the ``kube simulate`` questions. Does no I/O."""

from collections.abc import Callable, Mapping
from typing import Any

from msgspec import Struct

from kube.simulation.scenario.expectations import Outcome
from kube.simulation.scenario.result import Result

ScenarioRunner = Callable[[str, Mapping[str, Any]], Result]
"""Runs a scenario with the given name and fields on the cluster. If ``duration`` is omitted, the scenario
ends after its last step.
"""


class SimulationAnswer(Struct, frozen=True, kw_only=True):
    outcome: Outcome
    summary: str
    headings: tuple[str, ...] = ()
    rows: tuple[tuple[str, ...], ...] = ()
    reasons: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    """Notes on what the simulation does not model."""
