import asyncio

import pytest


@pytest.fixture(autouse=True)
def budget_in_loop_time(monkeypatch):
    """What fits into a budget must not depend on the speed of the machine. ``test_budget.py`` overrides this."""
    monkeypatch.setattr("kube.shake.shaker.perf_counter", lambda: asyncio.get_running_loop().time())
