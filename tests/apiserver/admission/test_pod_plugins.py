"""Plugins complete pods with accounts, tokens, tolerations, priorities, runtime classes and node labels."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from kube.api.types.core_v1 import (
    Binding,
    Container,
    LocalObjectReference,
    Namespace,
    Node,
    NodeCondition,
    NodeSpec,
    NodeStatus,
    ObjectReference,
    Pod,
    PodSpec,
    ProjectedVolumeSource,
    ResourceRequirements,
    SecretVolumeSource,
    ServiceAccount,
    Taint,
    Toleration,
    Volume,
    VolumeMount,
)
from kube.api.types.node_v1 import Overhead, RuntimeClass, Scheduling
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.apiserver.admission.plugins.service_account import ServiceAccountAdmission
from kube.apiserver.authentication.interface import NODE_REGISTRAR
from kube.apiserver.loopback import ADMIN
from kube.base.chance import SeededRandom
from tests.apiserver.admission.test_node_restriction import TABLE, build_store
from tests.clock import FakeClock

TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount"


def pod(name="p", *, annotations=None, containers=(), **spec):
    containers = containers or (Container(name="c", image="i"),)
    meta = ObjectMeta(name=name, namespace="default", annotations=annotations or {})
    return Pod(metadata=meta, spec=PodSpec(containers=containers, **spec))


async def refused(call):
    with pytest.raises(ApiError) as error:
        await call
    assert error.value.code == 403
    return error.value.message


# service accounts


async def test_a_pod_has_the_default_account_and_its_token(api):
    made = await api.create(pod(init_containers=(Container(name="i", image="i"),)))
    assert (made.spec.service_account_name, made.spec.service_account) == ("default", "default")
    (volume,) = made.spec.volumes
    assert volume.name.startswith("kube-api-access-")
    assert len(volume.name) == len("kube-api-access-") + 5
    for container in (*made.spec.containers, *made.spec.init_containers):
        (mount,) = container.volume_mounts
        assert (mount.name, mount.mount_path, mount.read_only) == (volume.name, TOKEN, True)
    token, ca, namespace = volume.projected.sources
    assert (token.service_account_token.path, token.service_account_token.expiration_seconds) == (
        "token",
        3607,
    )
    assert (ca.config_map.name, ca.config_map.items[0].key) == ("kube-root-ca.crt", "ca.crt")
    assert namespace.downward_api.items[0].field_ref.field_path == "metadata.namespace"
    assert volume.projected.default_mode == 420


@pytest.mark.parametrize(
    ("of_pod", "of_account", "mounted"),
    [
        pytest.param(None, None, True, id="by default"),
        pytest.param(None, False, False, id="the account says no"),
        pytest.param(True, False, True, id="the pod says yes"),
        pytest.param(False, None, False, id="the pod says no"),
    ],
)
async def test_automount_settings_decide_whether_the_token_is_mounted(api, of_pod, of_account, mounted):
    account = ServiceAccount(
        metadata=ObjectMeta(name="robot", namespace="default"), automount_service_account_token=of_account
    )
    await api.create(account)
    made = await api.create(pod(service_account_name="robot", automount_service_account_token=of_pod))
    assert bool(made.spec.volumes) is mounted


async def test_a_containers_own_token_mount_stays(api):
    own = Container(name="a", image="i", volume_mounts=(VolumeMount(name="v", mount_path=TOKEN),))
    volume = Volume(name="v", secret=SecretVolumeSource(secret_name="s"))
    made = await api.create(pod(containers=(own, Container(name="b", image="i")), volumes=(volume,)))
    assert [mount.name for mount in made.spec.containers[0].volume_mounts] == ["v"]
    assert made.spec.containers[1].volume_mounts[0].name.startswith("kube-api-access-")
    alone = await api.create(pod("q", containers=(own,), volumes=(volume,)))
    assert len(alone.spec.volumes) == 1


async def test_pull_secrets_come_from_the_account(api):
    account = ServiceAccount(
        metadata=ObjectMeta(name="robot", namespace="default"),
        image_pull_secrets=(LocalObjectReference(name="registry"),),
    )
    await api.create(account)
    made = await api.create(pod(service_account_name="robot"))
    assert [each.name for each in made.spec.image_pull_secrets] == ["registry"]
    own = (LocalObjectReference(name="own"),)
    made = await api.create(pod("q", service_account_name="robot", image_pull_secrets=own))
    assert made.spec.image_pull_secrets == own


async def test_equal_pods_share_their_parts_until_the_account_changes(api):
    account = await api.create(ServiceAccount(metadata=ObjectMeta(name="robot", namespace="default")))
    first, second = [await api.create(pod(name, service_account_name="robot")) for name in "ab"]
    assert first.spec.volumes is second.spec.volumes
    assert first.spec.containers is second.spec.containers
    await api.update(replace(account, automount_service_account_token=False))
    assert (await api.create(pod("c", service_account_name="robot"))).spec.volumes == ()


async def test_a_missing_service_account_is_rejected(api):
    message = await refused(api.create(pod(service_account_name="robot")))
    assert message == (
        'pods "p" is forbidden: error looking up service account default/robot: serviceaccount "robot" not found'
    )


async def test_mirror_pods_have_no_account(api):
    mirror = {"kubernetes.io/config.mirror": "x"}
    message = await refused(api.create(pod(annotations=mirror, service_account_name="default")))
    assert message.endswith("a mirror pod may not reference service accounts")
    secret = Volume(name="v", secret=SecretVolumeSource(secret_name="s"))
    message = await refused(api.create(pod(annotations=mirror, volumes=(secret,))))
    assert message.endswith("a mirror pod may not reference secrets")


# tolerations and priorities


def ours(made):
    return [(each.key, each.effect, each.toleration_seconds) for each in made.spec.tolerations]


NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"


@pytest.mark.parametrize(
    ("held", "added"),
    [
        pytest.param((), (NOT_READY, UNREACHABLE), id="none"),
        pytest.param(
            (Toleration(key=NOT_READY, operator="Exists", effect="NoExecute", toleration_seconds=1),),
            (UNREACHABLE,),
            id="one of the two",
        ),
        pytest.param(
            (Toleration(key=NOT_READY, operator="Exists", effect="NoSchedule"),),
            (NOT_READY, UNREACHABLE),
            id="another effect",
        ),
        pytest.param((Toleration(operator="Exists"),), (), id="everything"),
    ],
)
async def test_pods_get_default_tolerations_for_unready_nodes(api, held, added):
    made = await api.create(pod(tolerations=held))
    assert ours(made)[len(held) :] == [(key, "NoExecute", 300) for key in added]


def priority_class(name, value, **fields):
    return PriorityClass(metadata=ObjectMeta(name=name), value=value, **fields)


async def test_a_pod_without_a_class_has_priority_0(api):
    made = await api.create(pod())
    spec = made.spec
    assert (spec.priority, spec.preemption_policy, spec.priority_class_name) == (
        0,
        "PreemptLowerPriority",
        "",
    )


async def test_the_priority_class_sets_the_priority(api):
    await api.create(priority_class("high", 1000, preemption_policy="Never"))
    made = await api.create(pod(priority_class_name="high"))
    assert (made.spec.priority, made.spec.preemption_policy) == (1000, "Never")
    agreed = await api.create(pod("q", priority_class_name="high", priority=1000))
    assert agreed.spec.priority == 1000


async def test_a_pod_gets_the_global_default_priority_class(api):
    await api.create(priority_class("usual", 7, global_default=True))
    made = await api.create(pod())
    assert (made.spec.priority, made.spec.priority_class_name) == (7, "usual")
    message = await refused(api.create(priority_class("other", 8, global_default=True)))
    assert message == (
        'priorityclasses.scheduling.k8s.io "other" is forbidden: '
        "PriorityClass usual is already marked as default. Only one default can exist"
    )


async def test_invalid_priorities_are_rejected(api):
    message = await refused(api.create(pod(priority_class_name="none")))
    assert message == 'pods "p" is forbidden: no PriorityClass with name none was found'
    message = await refused(api.create(pod(priority=5)))
    assert message.endswith(
        "the integer value of priority (5) must not be provided in pod spec; "
        "priority admission controller computed 0 from the given PriorityClass name"
    )
    await api.create(priority_class("never", 1, preemption_policy="Never"))
    wrong = pod(priority_class_name="never", preemption_policy="PreemptLowerPriority")
    message = await refused(api.create(wrong))
    assert "the string value of PreemptionPolicy (PreemptLowerPriority)" in message


async def test_an_update_that_leaves_the_priority_out_keeps_it(api):
    made = await api.create(pod())
    bare = replace(made, spec=replace(made.spec, priority=None, preemption_policy=None))
    held = await api.update(bare)
    assert (held.spec.priority, held.spec.preemption_policy) == (0, "PreemptLowerPriority")


# runtime classes


async def runtime_class(api, **fields):
    await api.create(RuntimeClass(metadata=ObjectMeta(name="kata"), handler="kata", **fields))


async def test_a_runtime_class_adds_its_overhead_and_scheduling_constraints(api):
    fixed = {"cpu": Quantity("250m")}
    toleration = Toleration(key="kata", operator="Exists")
    await runtime_class(
        api,
        overhead=Overhead(pod_fixed=fixed),
        scheduling=Scheduling(node_selector={"kata": "yes"}, tolerations=(toleration,)),
    )
    made = await api.create(pod(runtime_class_name="kata", node_selector={"disk": "ssd"}))
    assert made.spec.overhead == fixed
    assert made.spec.node_selector == {"disk": "ssd", "kata": "yes"}
    assert toleration in made.spec.tolerations
    message = await refused(api.create(pod("q", runtime_class_name="kata", overhead={"cpu": Quantity("1")})))
    assert message.endswith("pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead")
    message = await refused(api.create(pod("q", runtime_class_name="kata", node_selector={"kata": "no"})))
    assert message.endswith(
        "conflict: runtimeClass.scheduling.nodeSelector[kata] = yes; pod.spec.nodeSelector[kata] = no"
    )


async def test_a_missing_runtime_class_is_rejected(api):
    message = await refused(api.create(pod(runtime_class_name="kata")))
    assert message.endswith('pod rejected: RuntimeClass "kata" not found')
    message = await refused(api.create(pod(overhead={"cpu": Quantity("1")})))
    assert message.endswith(
        "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
    )


# nodes


@pytest.mark.parametrize(
    "taints",
    [
        pytest.param((), id="none"),
        pytest.param((Taint(key=NOT_READY, effect="NoSchedule"),), id="its own"),
        pytest.param((Taint(key="dedicated", effect="NoExecute"),), id="another"),
    ],
)
async def test_a_new_node_is_tainted_once(api, taints):
    node = Node(metadata=ObjectMeta(name="n1"), spec=NodeSpec(taints=taints))
    made = await api.create(node)
    told = [(each.key, each.effect) for each in made.spec.taints]
    assert told.count((NOT_READY, "NoSchedule")) == 1
    assert set(taints) <= set(made.spec.taints)


@pytest.mark.parametrize(
    ("ready", "user", "taints"),
    [
        pytest.param("True", NODE_REGISTRAR, [], id="ready, of this process"),
        pytest.param("False", NODE_REGISTRAR, [NOT_READY], id="not ready"),
        pytest.param("True", ADMIN, [NOT_READY], id="of a user"),
    ],
)
async def test_ready_nodes_of_this_process_need_no_taint(api, ready, user, taints):
    status = NodeStatus(conditions=(NodeCondition(type="Ready", status=ready),))
    made = await api.call("create", Node, body=Node(metadata=ObjectMeta(name="n1"), status=status), user=user)
    assert [each.key for each in made.spec.taints] == taints


async def test_a_bound_pod_is_labelled_with_its_zone(api):
    labels = {"topology.kubernetes.io/zone": "z1", "disk": "ssd"}
    await api.create(Node(metadata=ObjectMeta(name="n1", labels=labels)))
    await api.create(pod())
    target = ObjectReference(kind="Node", name="n1")
    binding = Binding(metadata=ObjectMeta(name="p", namespace="default"), target=target)
    await api.call("create", Pod, "p", binding, subresource="binding")
    assert (await api.get(Pod, "p")).metadata.labels == {"topology.kubernetes.io/zone": "z1"}
    made = await api.create(pod("q", node_name="n1"))
    assert made.metadata.labels == {"topology.kubernetes.io/zone": "z1"}


# features of nodes


async def test_a_running_pods_own_resources_change_only_if_its_node_can_do_that(api):
    def sized(cpu):
        return ResourceRequirements(requests={"cpu": Quantity(cpu)}, limits={"cpu": Quantity(cpu)})

    capacity = {"cpu": Quantity("4")}
    node = await api.create(Node(metadata=ObjectMeta(name="n1"), status=NodeStatus(allocatable=capacity)))
    made = await api.create(pod(node_name="n1", resources=sized("1")))
    wanted = replace(made, spec=replace(made.spec, resources=sized("2")))
    feature = "InPlacePodLevelResourcesVerticalScaling"
    assert f'pod update requires features {feature} which are not available on node "n1"' in await refused(
        api.update(wanted, subresource="resize")
    )
    status = replace(node.status, allocatable=capacity, declared_features=(feature,))
    await api.update(replace(node, status=status), subresource="status")
    assert (await api.update(wanted, subresource="resize")).spec.resources == sized("2")


async def test_a_mirror_pod_may_have_volumes_but_no_token_or_secret(api):
    mirror = partial(pod, annotations={"kubernetes.io/config.mirror": "x"}, node_name="n")
    await api.create(
        mirror("a", volumes=(Volume(name="a"), Volume(name="b", projected=ProjectedVolumeSource())))
    )
    with_token = mirror("b", volumes=(await api.create(pod())).spec.volumes)
    assert "may not use ServiceAccountToken" in await refused(api.create(with_token))
    with_secret = mirror("c", image_pull_secrets=(LocalObjectReference(name="s"),))
    assert "may not reference secrets" in await refused(api.create(with_secret))


async def test_a_copied_token_volume_is_mounted_and_not_added_again(api):
    original = (await api.create(pod())).spec
    assert (await api.create(pod("copy", volumes=original.volumes))).spec == original


async def test_a_pod_waits_for_the_default_account(bare_api, clock):
    await bare_api.create(Namespace(metadata=ObjectMeta(name="default")))
    creation = asyncio.create_task(bare_api.create(pod()))
    while not creation.done() and (clock.next_deadline() or 1) > 0.2:  # noqa: ASYNC110  # there is no event for it
        await asyncio.sleep(0)
    await bare_api.create(ServiceAccount(metadata=ObjectMeta(name="default")))
    clock.advance(0.2)
    assert (await creation).spec.service_account_name == "default"


async def test_a_second_admission_keeps_the_spec_that_replicas_share():
    store = build_store(
        TABLE.get("", "v1", "serviceaccounts"),
        [ServiceAccount(metadata=ObjectMeta(name="default", namespace="default"))],
    )
    plugin = ServiceAccountAdmission({("", "serviceaccounts"): store}, FakeClock(), SeededRandom(1))
    first = await plugin.admit(SimpleNamespace(namespace="default", object=pod()))
    second = await plugin.admit(SimpleNamespace(namespace="default", object=first))
    assert second.spec is first.spec
