import sys
from pathlib import Path

from tests.leftovers import checks_leftovers, leaves_nothing  # noqa: F401  # fixtures

sys.path.append(str(Path(__file__).parent))
