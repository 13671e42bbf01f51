"""A running cluster, and a kubectl for it."""

import re
from collections.abc import Iterator
from itertools import count

import pytest

from tests.e2e.harness import Kubectl, Running, first_kubectl, kubectls, start, stop
from tests.e2e.stores import MEMORY, store_flags

_NUMBERS = count()


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    """A cluster in memory, or in the stores that the module names."""
    with store_flags(getattr(request, "param", MEMORY), tmp_path_factory.mktemp("store")) as flags:
        running = start(tmp_path_factory.mktemp("home"), "--nodes", "3", *flags)
        yield running
        assert stop(running) == 0


@pytest.fixture(scope="module", params=kubectls()[:1])
def kubectl(
    request: pytest.FixtureRequest, cluster: Running, tmp_path_factory: pytest.TempPathFactory
) -> Kubectl:
    return Kubectl(request.param or first_kubectl(), cluster.kubeconfig, tmp_path_factory.mktemp("kubectl"))


@pytest.fixture
def namespace(kubectl: Kubectl, request: pytest.FixtureRequest) -> Iterator[str]:
    """A new namespace for the test, which is deleted with its content."""
    name = re.sub(r"[^a-z0-9]+", "-", f"{request.node.name.lower()[:45]}-{next(_NUMBERS)}")
    kubectl("create", "namespace", name)
    yield name
    # The namespace's controller waits five seconds before it begins, so the pods and ports are freed here.
    kubectl("delete", "all", "--all", "--now", "--namespace", name)
    kubectl("delete", "namespace", name, "--wait=false")
