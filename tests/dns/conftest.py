from tests.leftovers import checks_leftovers, leaves_nothing  # noqa: F401  # fixtures
