"""The checker of pods finds histories that break a promise."""

import pytest

from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import Container, Node, NodeStatus, Pod, PodSpec, PodStatus, ResourceRequirements
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.quantity import Quantity
from tests.simulation.cluster.checkers.pods import TRACKING, PodChecker
from tests.simulation.store.checkers.violation import ViolationError

NODE = Node(
    metadata=ObjectMeta(name="node-0", uid="node"),
    status=NodeStatus(allocatable={"cpu": Quantity("2"), "pods": Quantity("3")}),
)
OWNER = OwnerReference(api_version="batch/v1", kind="Job", name="batch", uid="job", controller=True)
JOB = Job(metadata=ObjectMeta(name="batch", uid="job"), spec=JobSpec(parallelism=1, completions=2))


def pod(name: str, node: str = "", cpu: str = "1", phase: str = "Pending", **metadata: object) -> Pod:
    requests = ResourceRequirements(requests={"cpu": Quantity(cpu)})
    return Pod(
        metadata=ObjectMeta(name=name, uid=name, **metadata),
        spec=PodSpec(node_name=node, containers=(Container(name="c", resources=requests),)),
        status=PodStatus(phase=phase),
    )


def history(*writes: tuple[object, object]) -> PodChecker:
    checker = PodChecker()
    for revision, (old, new) in enumerate(writes, 1):
        checker.written(revision, old, new)
    return checker


def test_a_pod_that_is_bound_twice_is_found() -> None:
    with pytest.raises(ViolationError, match="bound once"):
        history((None, pod("a")), (pod("a"), pod("a", "node-0")), (pod("a", "node-0"), pod("a", "node-1")))


def test_two_pods_in_the_room_of_one_are_found() -> None:
    full = [(None, NODE), (None, pod("a", cpu="1500m")), (None, pod("b"))]
    full.append((pod("a", cpu="1500m"), pod("a", "node-0", cpu="1500m")))
    assert history(*full).checked == 1
    with pytest.raises(ViolationError, match="2 of cpu"):
        history(*full, (pod("b"), pod("b", "node-0")))
    ended = pod("a", "node-0", cpu="1500m", phase="Succeeded")
    history(*full, (pod("a", "node-0", cpu="1500m"), ended), (pod("b"), pod("b", "node-0")))


def test_unnecessary_pods_of_a_job_are_found() -> None:
    of_job = {"owner_references": (OWNER,), "finalizers": (TRACKING,)}
    one, two = pod("a", **of_job), pod("b", **of_job)
    done = pod("a", phase="Succeeded", **of_job)
    with pytest.raises(ViolationError, match="no surplus pod"):
        history((None, JOB), (None, one), (None, two))
    writes = [(None, JOB), (None, one), (one, done), (None, two)]
    assert history(*writes).checked == 2
    done_too = pod("b", phase="Succeeded", **of_job)
    with pytest.raises(ViolationError, match="2 have succeeded"):
        history(*writes, (two, done_too), (None, pod("c", **of_job)))
