"""The start of a node whose containerd does not respond."""

from contextlib import aclosing

import pytest

from kube.base.clock import SystemClock
from kube.cri.interface import RuntimeServiceError
from kube.cri.node_runtime import NodeRuntimeOptions
from tests.platforms import needs


@needs.namespaces
async def test_the_wait_for_containerds_recovery_times_out_and_names_its_log(tmp_path, monkeypatch):
    pytest.importorskip("grpc")
    from kube.cri.containerd.node import ContainerdNode
    from kube.cri.network.node_network import NodeNetwork

    monkeypatch.setattr("kube.cri.containerd.node._RECOVERY_SECONDS", 0.1)
    monkeypatch.chdir(tmp_path)  # an absolute path may be too long for a socket
    network = NodeNetwork(tmp_path / "network")
    node = ContainerdNode(
        NodeRuntimeOptions(name="a", root=tmp_path, clock=SystemClock(), images=tmp_path, network=network)
    )
    async with aclosing(node._client) as client:
        client.open("unix:absent")
        with pytest.raises(RuntimeServiceError, match=r"containerd failed to start: .*Unavailable.*: see "):
            await node._start_runtime_after_recovery(node._engine)
