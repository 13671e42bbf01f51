"""How many of the nodes that fit extenders are asked about."""

import pytest

from kube.scheduler.extended_cycle import num_feasible_nodes_to_find


@pytest.mark.parametrize(
    ("nodes", "percentage", "number"),
    [(99, 5, 99), (1000, 5, 100), (1000, 70, 700), (1000, 0, 420), (5000, 0, 500), (6000, 0, 300)],
)
def test_a_percentage_limits_the_nodes(nodes, percentage, number):
    assert num_feasible_nodes_to_find(nodes, percentage) == number
