"""The result of a seed's run, and the command that repeats it."""

import os
from collections.abc import Callable
from typing import Protocol

from msgspec import Struct

STORE = "store"
"""The simulation that a command runs by default."""
ADMINISTRATION_EVERY = 8
"""The users of the whole cluster are administrators in the runs whose seeds are multiples of this number."""


class Outcome(Struct, frozen=True):
    """``digest`` covers every event of the run."""

    seed: int
    digest: str
    seconds: float
    events: int
    counts: dict[str, int]


class RunSeed(Protocol):
    """Runs one seed in this process.

    Without ``judged``, the run is the same and has the same digest, but nothing is checked or counted. Raises
    ViolationError, or any error of the simulated parts.
    """

    def __call__(
        self, seed: int, log: Callable[[str], None] | None = None, *, judged: bool = True
    ) -> Outcome: ...


def replay_command(seed: int, hash_seed: int | None = None, simulation: str = STORE) -> str:
    """The shell command that repeats a seed's run. ``hash_seed`` is this process's by default."""
    wanted = os.environ.get("PYTHONHASHSEED") if hash_seed is None else hash_seed
    setting = f"PYTHONHASHSEED={wanted} " if wanted is not None else ""
    which = "" if simulation == STORE else f" --simulation {simulation}"
    return (
        f"replay: {setting}.venv/bin/python -m tests.simulation.seeds{which} --first {seed} --seeds 1 --log"
    )
