from tests.decoys import decoy_variables  # noqa: F401  # a fixture
from tests.loops import pytest_asyncio_loop_factories  # noqa: F401  # a hook
from tests.simulated_runtime import simulated_runtime  # noqa: F401  # a fixture
