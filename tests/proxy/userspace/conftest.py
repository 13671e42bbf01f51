from tests.leftovers import checks_leftovers, leaves_nothing  # noqa: F401  # fixtures
from tests.loops import pytest_asyncio_loop_factories  # noqa: F401  # a hook
