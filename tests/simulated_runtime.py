"""For the tests of programs on simulated nodes. Import the fixture into a module or a conftest.py."""

from functools import partialmethod

import pytest

from kube import Cluster


@pytest.fixture(autouse=True, scope="module")
def simulated_runtime():
    """Passes ``runtime="simulated"`` to each cluster of this process that names no other."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Cluster, "__init__", partialmethod(Cluster.__init__, runtime="simulated"))
        yield
