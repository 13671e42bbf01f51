"""Evaluations that take too long for the event loop say so, and are repeated elsewhere."""

import pytest

from kube.base.concurrency.cost import ON_LOOP, EventLoopWorkBudget, TooSlowForLoopError
from kube.base.concurrency.offload import offload
from kube.cel.environment import CelEnvironment
from kube.cel.errors import CostExceeded
from kube.cel.types import DYN

LONG = CelEnvironment({"a": DYN}).compile("a.all(x, a.all(y, y >= 0))")


@pytest.fixture
def work():
    token = ON_LOOP.set(EventLoopWorkBudget())
    yield ON_LOOP.get()
    ON_LOOP.reset(token)


def test_evaluation_cost_counts_against_the_loop_budget(work):
    value, cost = LONG.evaluate({"a": [1, 2]})
    assert value is True
    assert work.left == EventLoopWorkBudget().left - cost


@pytest.mark.parametrize(
    "source", ["a.all(x, a.all(y, y >= 0))", "a.exists(x, x < 0) || a.all(x, a.all(y, y >= 0))"]
)
def test_a_long_evaluation_stops(work, source):
    with pytest.raises(TooSlowForLoopError):
        CelEnvironment({"a": DYN}).compile(source).evaluate({"a": list(range(300))})


async def test_off_the_loop_the_whole_budget_applies():
    value, cost = await offload(lambda: LONG.evaluate({"a": list(range(300))}))
    assert value is True
    assert cost > EventLoopWorkBudget().left
    with pytest.raises(CostExceeded):
        await offload(lambda: LONG.evaluate({"a": list(range(300))}, cost - 1))
