"""Real etcds that a test may stop and start again."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.store.etcd_cluster import three_etcds  # noqa: F401  # a fixture
from tests.store.servers import DISTRO, Server, etcd


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    """An etcd with one member, whose data stays when it stops."""
    made = etcd(DISTRO, tmp_path)
    made.start()
    yield made
    made.kill()
