"""The runtime helper for real containers, without a runtime."""

import sys
from unittest.mock import AsyncMock, MagicMock, Mock

import msgspec
import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.api.types.core_v1 import Pod
from kube.cri.interface import CONTAINER_TYPE, NO_STATUS, ContainerConfig
from kube.kubelet.runtimes.real import RealContainerRuntimeHelper
from tests.cri.programs.workloads import build_pod


async def test_a_node_without_programs_configures_starts_and_removes_a_container():
    manager = AsyncMock(build_container_config=lambda _pod, _container, config, *_, **__: config)
    manager.get_service_env_vars.return_value = {"DB_PORT": "1"}
    node, volumes = (
        Mock(runtime=AsyncMock(), images=AsyncMock()),
        AsyncMock(forget_pod=Mock(), pop_warnings=lambda _: ()),
    )
    helper = RealContainerRuntimeHelper(manager, volumes, None, MagicMock(), node, client=None)
    pod = msgspec.convert(build_pod(args=["$(DB_PORT)"]), Pod)
    config = ContainerConfig("main", "web", "", annotations={CONTAINER_TYPE: "container"})

    config = await helper.add_env_mounts_and_limits(config, pod.spec.containers[0], pod, NO_STATUS)
    assert config.args == ("1",)
    await helper.start_container("id", config)
    node.runtime.start_container.assert_awaited_with("id")
    await helper.remove(pod)
    volumes.forget_pod.assert_called_with(pod.metadata.uid)
