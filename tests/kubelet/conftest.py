from tests.decoys import decoy_variables  # noqa: F401  # a fixture
from tests.leftovers import checks_leftovers, leaves_nothing  # noqa: F401  # fixtures
