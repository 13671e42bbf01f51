"""Gives the tests of a module one browser to share, because each start takes seconds."""

import pytest
import pytest_asyncio

from tests.dashboard.firefox import launching_firefox
from tests.dashboard.test_dashboard import launching_chromium
from tests.repetitions import sample


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Firefox normally runs only the module that visits every view."""
    if "session" in metafunc.fixturenames:
        both = ["chromium", "firefox"]
        is_sampled = metafunc.definition.path.name == "test_accuracy.py"
        engines = both if is_sampled else sample(["chromium"], of=both)
        metafunc.parametrize("session", engines, indirect=True, scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def session(request: pytest.FixtureRequest):
    """A running browser, for ``browsing``."""
    launching = launching_firefox if request.param == "firefox" else launching_chromium
    async with launching() as browser:
        yield browser
