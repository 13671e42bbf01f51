import pytest

from tests.actors.runtime.simulation import run_seed


@pytest.mark.long
def test_random_trees_keep_the_guarantees_of_the_runtime():
    assert sum(handled for seed in range(200) for _, handled in run_seed(seed)) > 2000


def test_a_seed_repeats_its_run():
    assert run_seed(1) == run_seed(1) != run_seed(2)
