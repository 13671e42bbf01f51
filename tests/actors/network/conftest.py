from contextlib import closing

import pytest

from kube.cri.programs.ports import PortPool


@pytest.fixture
def ports():
    """Two ports that stay free, unless the test binds them."""
    with closing(PortPool()) as pool:
        yield pool.allocate(), pool.allocate()
