"""The guard's process serves the proxy and its log, and is out of the reach of signals for its parent."""

import os

import pytest

from kube.existing.handle import GuardProcess
from kube.testing import BlockingClient, KubeServer
from tests.existing.world import build

pytestmark = pytest.mark.long


def test_the_process_logs_a_request_at_once_and_names_strangers_only_on_request():
    with KubeServer(nodes=0, controllers=[]) as server, GuardProcess(server.kubeconfig) as guard:
        if hasattr(os, "getsid"):
            assert os.getsid(guard.addresses.pid) != os.getsid(0)
        log = guard.open_log()
        with BlockingClient.from_kubeconfig(guard.addresses.kubeconfig) as client:
            client.list("secrets")
        assert log[-1].resource == "secrets"
        with BlockingClient.from_kubeconfig(server.kubeconfig) as stranger:
            for name, notes_strangers in (("a", False), ("b", True)):
                guard.begin()
                stranger.create(build("ConfigMap", name))
                _, notes = guard.end(notes_strangers=notes_strangers)
                assert bool(notes) is notes_strangers
