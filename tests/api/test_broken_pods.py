import msgspec
import pytest

from kube.api.broken_pods import find_broken_containers
from kube.api.types.core_v1 import Pod
from kube.bench.running import pods


@pytest.mark.parametrize("kind", [Pod, pods.Pod], ids=["typed", "benchmark"])
@pytest.mark.parametrize("field", ["containerStatuses", "initContainerStatuses"])
@pytest.mark.parametrize(
    ("state", "is_broken"),
    [
        ({"running": {}}, False),
        ({"waiting": {"reason": "ContainerCreating"}}, False),
        ({"waiting": {"reason": "PodInitializing"}}, False),
        ({"waiting": {"reason": "CrashLoopBackOff"}}, True),
        ({"waiting": {"reason": "ImagePullBackOff"}}, True),
        ({"waiting": {"reason": "CreateContainerConfigError"}}, True),
        ({"terminated": {"reason": "Completed", "exitCode": 0}}, False),
        ({"terminated": {"reason": "OOMKilled", "exitCode": 137}}, True),
        ({"terminated": {"reason": "StartError", "exitCode": 128}}, True),
        ({"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}, False),
        ({"terminated": {"reason": "Unknown", "exitCode": 255}}, False),
    ],
    ids=str,
)
def test_a_container_is_broken_if_it_is_down_for_a_reason_of_its_own(kind, field, state, is_broken):
    status = {field: [{"state": {"running": {}}}, {"state": state, "restartCount": 7}]}
    pod = msgspec.convert({"metadata": {}, "spec": {}, "status": status}, kind)
    assert [each.restart_count for each in find_broken_containers(pod)] == ([7] if is_broken else [])
