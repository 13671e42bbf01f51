"""Types shared by the ``kube simulate`` modes ``--survive``, ``--fit`` and ``--fewest-nodes``. Does no I/O."""

from collections.abc import Callable, Mapping
from typing import Any

from msgspec import Struct

from kube.simulation.scenario.expectations import Outcome
from kube.simulation.scenario.result import Result

ScenarioRunner = Callable[[str, Mapping[str, Any]], Result]
"""A function that simulates a scenario, given its name and the fields of a scenario file. Without a
``duration`` field, the scenario ends after its last step.
"""


class SimulationAnswer(Struct, frozen=True, kw_only=True):
    outcome: Outcome
    summary: str
    headings: tuple[str, ...] = ()
    rows: tuple[tuple[str, ...], ...] = ()
    reasons: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    """Notes on what the simulation does not model."""
