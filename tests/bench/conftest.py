import pytest

from kube.testing import KubeServer
from tests.bench.fake_server import FakeServer
from tests.bench.test_workloads import in_a_folder_of_its_own  # noqa: F401  # a fixture for all tests here


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr("kube.bench.run.NEW_CRD_SECONDS", 0)
    with KubeServer(nodes=3) as running:
        yield running


@pytest.fixture
def fake(monkeypatch):
    return FakeServer(monkeypatch)
