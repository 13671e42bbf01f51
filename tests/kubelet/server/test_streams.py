"""Which container's log is read, and upstream's messages if there is none."""

import pytest

from kube.api.types.core_v1 import (
    Container,
    ContainerState,
    ContainerStateRunning,
    ContainerStateTerminated,
    ContainerStateWaiting,
    ContainerStatus,
    Pod,
    PodSpec,
    PodStatus,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.kubelet.server.streams import container_id_for_logs

NONE = ContainerState()
RUNNING = ContainerState(running=ContainerStateRunning())


def waiting(reason):
    return ContainerState(waiting=ContainerStateWaiting(reason=reason))


def ended(container_id):
    return ContainerState(terminated=ContainerStateTerminated(container_id=container_id))


def pod(state, last=NONE):
    status = ContainerStatus(name="main", state=state, last_state=last, container_id="sim://now")
    return Pod(metadata=ObjectMeta(name="web"), status=PodStatus(container_statuses=(status,)))


@pytest.mark.parametrize(
    ("state", "last", "previous", "expected"),
    [
        (RUNNING, ended("sim://old"), False, "sim://now"),
        (RUNNING, ended("sim://old"), True, "sim://old"),
        (RUNNING, NONE, True, 'previous terminated container "main" in pod "web" not found'),
        (ended("sim://now"), NONE, False, "sim://now"),
        (ended(""), ended("sim://old"), False, "sim://old"),
        (ended(""), NONE, False, 'container "main" in pod "web" is terminated'),
        (waiting("CrashLoopBackOff"), ended("sim://old"), False, "sim://old"),
        (
            waiting("ContainerCreating"),
            NONE,
            False,
            'container "main" in pod "web" is waiting to start: ContainerCreating',
        ),
        (
            waiting("ErrImagePull"),
            NONE,
            False,
            'container "main" in pod "web" is waiting to start: image can\'t be pulled',
        ),
        (
            waiting("MissingProgram"),
            ended(""),
            False,
            'container "main" in pod "web" is waiting to start: MissingProgram',
        ),
        (NONE, NONE, False, 'container "main" in pod "web" is waiting to start - no logs yet'),
    ],
)
def test_the_container_whose_log_is_read(state, last, previous, expected):
    try:
        found = container_id_for_logs(pod(state, last), "main", previous=previous)
    except ApiError as error:
        found = error.message
    assert found == expected


@pytest.mark.parametrize(
    ("init", "phase", "expected"),
    [
        ((), "Pending", "is waiting to start: ContainerCreating"),
        ((Container(name="init"),), "Pending", "is waiting to start: PodInitializing"),
        ((), "Failed", "is not available"),
    ],
)
def test_a_container_waits_before_its_first_status_unless_the_pod_was_rejected(init, phase, expected):
    spec = PodSpec(containers=(Container(name="main"),), init_containers=init)
    with pytest.raises(ApiError, match=expected):
        container_id_for_logs(Pod(spec=spec, status=PodStatus(phase=phase)), "main", previous=False)


def test_logs_of_a_container_without_a_status_are_unavailable():
    with pytest.raises(ApiError, match='container "other" in pod "web" is not available'):
        container_id_for_logs(pod(RUNNING), "other", previous=False)
