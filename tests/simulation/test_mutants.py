"""The simulations find every planted bug by its recorded seeds, which find nothing in the unchanged code.

After a change of the code, a seed is a different run. If the recorded seeds no longer find a bug, the test
tries a few others. If they fail too, ``make mutants ARGS='--record NAME'`` searches for more.
"""

import subprocess
import sys

import pytest

from kube.controllers.initializers import ControllerSettings, controller_factories
from tests.simulation import cluster_mutants, mutants, store_mutants
from tests.simulation.cluster.test_seeds import SEEDS
from tests.simulation.outcome import STORE
from tests.simulation.seeds import run_batch

RECORDED = mutants.recorded()
OTHERS = {STORE: 200, "cluster": 30}
"""How many seeds are tried besides the recorded ones."""


def test_there_are_enough_planted_bugs_and_each_has_a_seed() -> None:
    assert len(store_mutants.MUTANTS) >= 30
    assert len(cluster_mutants.MUTANTS) >= 25
    assert len(mutants.BY_NAME) == len(mutants.MUTANTS)
    assert set(RECORDED) == set(mutants.BY_NAME)
    without = [
        mutant.name
        for mutant in mutants.MUTANTS
        if not any(seed <= mutants.LIMITS[mutant.simulation] for seed in RECORDED[mutant.name])
    ]
    assert not without, "make mutants finds their seeds"


def test_every_planted_bug_still_applies_to_its_file() -> None:
    for mutant in mutants.MUTANTS:
        assert mutant.new in mutant.source()


def test_every_controller_has_a_planted_bug() -> None:
    planted = {mutant.controller for mutant in cluster_mutants.MUTANTS}
    assert set(controller_factories(ControllerSettings(root_ca=""))) - planted == set()


def test_no_preloaded_module_imports_one_with_a_planted_bug() -> None:
    code = f"import sys, {', '.join(mutants.PRELOADED)}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], cwd=mutants.RECORDED.parents[2], text=True)
    assert {mutant.module for mutant in mutants.MUTANTS}.intersection(loaded.split()) == set()


@pytest.mark.slow
@pytest.mark.parametrize("mutant", mutants.MUTANTS, ids=lambda mutant: mutant.name)
def test_a_planted_bug_is_found(mutant: mutants.Mutant) -> None:
    seeds = [
        *RECORDED[mutant.name],
        *range(mutant.step, OTHERS[mutant.simulation] * mutant.step + 1, mutant.step),
    ]
    assert mutants.attempt(mutant, seeds) is not None, (
        f"the recorded seeds do not find {mutant.name} any more: make mutants ARGS='--record {mutant.name}'"
    )


@pytest.mark.slow
@pytest.mark.parametrize(("simulation", "covered"), [(STORE, 0), ("cluster", SEEDS)])
def test_the_recorded_seeds_find_nothing_without_the_bugs(simulation: str, covered: int) -> None:
    """cluster/test_seeds.py already runs the cluster's first seeds."""
    planted = [mutant for mutant in mutants.MUTANTS if mutant.simulation == simulation]
    seeds = {seed for mutant in planted for seed in RECORDED[mutant.name] if seed > covered}
    result = run_batch(sorted(seeds), simulation)
    assert not result.failures, result.failures[0].words
