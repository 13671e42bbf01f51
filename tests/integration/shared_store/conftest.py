"""The stores that several control planes share in these tests."""

import pytest

from kube import open_store
from tests.store.etcd_cluster import three_etcds  # noqa: F401  # a fixture


@pytest.fixture
async def store():
    async with open_store() as opened:
        yield opened
