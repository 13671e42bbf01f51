"""Pods of one template get the managed fields that a computation without memory finds for each of them."""

import random

import pytest
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.types import core_v1 as v
from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.rbac_v1 import ClusterRole, PolicyRule
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.managedfields.compare import compare_objects
from kube.apimachinery.managedfields.fieldsets import decode_fields_v1
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.serializer import encode
from kube.apiserver.backend.conversions import WebhookConversions
from kube.apiserver.backend.managed_fields import ManagedFieldsTracker
from kube.apiserver.registry.rest import Registry

TYPES = ("PodScheduled", "Initialized", "Ready")


def fields(api_version: str = "v1", kind: str = "Pod", subresource: str = "status") -> ManagedFieldsTracker:
    table = build_builtin_resource_table()
    row = table.by_api_version(api_version, kind)
    assert row is not None
    return ManagedFieldsTracker(table, row, row, subresource, WebhookConversions(Registry(table), row))


def status(chance: random.Random, number: int, now: int) -> v.PodStatus:
    """Returns a status of one of a few shapes, with addresses and times of its own."""
    time = f"2026-01-01T00:00:{now:02}Z"
    addresses = [f"10.0.{chance.randrange(3)}.{number}", f"10.0.0.{number + 100}"][: chance.randrange(3)]
    started = v.ContainerState(running=v.ContainerStateRunning(started_at=time))
    waiting = v.ContainerState(waiting=v.ContainerStateWaiting(reason="ContainerCreating"))
    return v.PodStatus(
        phase=chance.choice(("Pending", "Running")),
        conditions=tuple(
            v.PodCondition(type=kind, status=chance.choice(("True", "False")), last_transition_time=time)
            for kind in TYPES[: chance.randrange(1, 3)]
        ),
        pod_ip=addresses[0] if addresses else "",
        pod_ips=tuple(v.PodIP(ip=ip) for ip in addresses),
        container_statuses=(
            v.ContainerStatus(
                name="c",
                image="i",
                image_id="",
                restart_count=0,
                ready=False,
                state=chance.choice((started, waiting)),
                container_id=chance.choice(("", f"test://{number}")),
            ),
        ),
    )


@pytest.mark.parametrize("seed", range(4))
def test_cached_changes(seed):
    """Every third pod goes through the same changes."""
    shared = fields()
    for number in range(24):
        chance = random.Random(seed * 3 + number % 3)
        pod = v.Pod(metadata=ObjectMeta(name=f"p{number}", labels={"a": "b"}))
        pod = shared.record_create(pod, "kube-controller-manager", 0)
        pod = replace(pod, metadata=replace(pod.metadata, uid="u"))
        for now in (0, 1, 1, 2, 3):
            new, manager = (
                replace(pod, status=status(chance, number, now)),
                chance.choice(("kubelet", "other")),
            )
            found = shared.record_update(pod, new, manager, now)
            assert found == fields().record_update(pod, new, manager, now)
            pod = found


@pytest.mark.parametrize(
    ("rules", "labels", "expected"),
    [
        ((), {}, ""),
        ((PolicyRule(verbs=("get",), api_groups=("",), resources=("pods",)),), {}, '{"f:rules":{}}'),
        ((PolicyRule(verbs=("*",)), PolicyRule(verbs=("get",))), {}, '{"f:rules":{}}'),
        ((), {"a": "b"}, '{"f:metadata":{"f:labels":{".":{},"f:a":{}}}}'),
        ((), {"b": "c"}, '{"f:metadata":{"f:labels":{".":{},"f:b":{}}}}'),
    ],
)
def test_created_roles(rules, labels, expected):
    """The rules of a role have one owner together, so that their content makes no difference."""
    shared = fields("rbac.authorization.k8s.io/v1", "ClusterRole", "")
    shared.record_create(ClusterRole(rules=(PolicyRule(verbs=("list",)),)), "m", 0)
    role = shared.record_create(
        ClusterRole(metadata=ObjectMeta(name="r", labels=labels), rules=rules), "m", 0
    )
    assert "".join(bytes(entry.fields_v1).decode() for entry in role.metadata.managed_fields) == expected


def some(chance: random.Random, **fields: tuple[object, ...]) -> dict[str, object]:
    """About half of the fields, each with one of its values."""
    return {name: chance.choice(values) for name, values in fields.items() if chance.random() < 0.5}


def metadata(chance: random.Random) -> ObjectMeta:
    texts = {"a": "1"}, {"a": ""}, {"a": "1", "b": "2"}, {}
    owners = ((OwnerReference(api_version="v1", kind="Pod", name="p", uid=uid),) for uid in "ab")
    rare = {"finalizers": (("a/b",), ("c/d",)), "owner_references": (*owners, ())}
    found = some(chance, labels=texts, annotations=texts, generate_name=("x", "y"), uid=("u",))
    return ObjectMeta(**found | (some(chance, **rare) if chance.random() < 0.2 else {}))


def event(chance: random.Random) -> v.Event:
    found = some(
        chance,
        message=("a", "b", ""),
        count=(0, 1, 2),
        source=(v.EventSource(component="c"), v.EventSource(component="d", host="h"), v.EventSource()),
        involved_object=(v.ObjectReference(kind="Pod"), v.ObjectReference(name="n"), v.ObjectReference()),
        series=(v.EventSeries(), v.EventSeries(count=1)),
        first_timestamp=("2026-01-01T00:00:00Z", None),
    )
    return v.Event(metadata=metadata(chance), **found)


def config_map(chance: random.Random) -> v.ConfigMap:
    data = {"a": "1"}, {"a": "2"}, {"b": ""}, {}
    binary = {"a": b"1"}, {"c": b""}
    return v.ConfigMap(
        metadata=metadata(chance),
        **some(chance, data=data, binary_data=binary, immutable=(True, False, None)),
    )


@pytest.mark.parametrize("make", [event, config_map])
def test_created_objects_of_one_shape(make):
    chance = random.Random(1)
    shared = fields("v1", type(make(chance)).__name__, "")
    for _ in range(300):
        obj = make(chance)
        assert shared.record_create(obj, "m", 0) == fields("v1", obj.kind, "").record_create(obj, "m", 0)


def test_elements_of_sets():
    """Addresses in the ranges of nodes are not taken for each other."""
    shared = fields("v1", "Node", "")
    for number in range(3):
        ranges = f"10.0.{number}.0/24", f"10.0.{2 - number}.0/24"
        node = shared.record_create(v.Node(spec=v.NodeSpec(pod_cidrs=ranges[:1])), "m", 0)
        spec = v.NodeSpec(pod_cidrs=ranges, provider_id=f"test://{ranges[0]}")
        node = shared.record_update(node, replace(node, spec=spec), "other", 1)
        owned = b"".join(bytes(entry.fields_v1) for entry in node.metadata.managed_fields).decode()
        assert owned.count('"v:') == len(set(ranges))
        assert all(f'"v:\\"{each}\\""' in owned for each in ranges)


@pytest.mark.parametrize("uid", ["4516dbf9-71b7-4bc8-b68b-9c034286ce33", "short"])
def test_renewals_of_owned_objects(uid):
    """Each node owns its lease. A renewal changes one entry, also if it concerns the reference to the owner."""
    owner = OwnerReference(api_version="v1", kind="Node", name="n", uid=uid)
    leases = fields("coordination.k8s.io/v1", "Lease", "")
    lease = Lease(
        metadata=ObjectMeta(owner_references=(owner,)), spec=LeaseSpec(renew_time="2026-01-01T00:00:00Z")
    )
    lease = leases.record_create(lease, "kubelet", 0)
    (created,) = lease.metadata.managed_fields
    renewed = leases.record_update(
        lease, replace(lease, spec=LeaseSpec(renew_time="2026-01-01T00:00:10Z")), "kubelet", 10
    )
    assert renewed.metadata.managed_fields == (replace(created, time="1970-01-01T00:00:10Z"),)

    renamed = replace(lease.metadata, owner_references=(replace(owner, name="m"),))
    first, second = leases.record_update(
        lease, replace(lease, metadata=renamed), "other", 20
    ).metadata.managed_fields
    reference = f'"k:{{\\"uid\\":\\"{uid}\\"}}":{{'
    assert (first.manager, second.manager) == ("kubelet", "other")
    assert reference in bytes(second.fields_v1).decode()


def test_first_statuses():
    """Pods of one template share what their first status does to managed fields, but each has its own address."""
    shared, schema = fields(), build_builtin_resource_table().by_api_version("v1", "Pod").objects.merge_schema
    for number in range(30):
        chance, now = random.Random(number % 5), number // 10
        pod = v.Pod(
            metadata=ObjectMeta(labels={"a": "b"}), status=v.PodStatus(phase="Pending", qos_class="Burstable")
        )
        pod = fields(subresource="").record_create(pod, "creator", 0)
        first = replace(
            status(chance, number, now),
            **some(chance, qos_class=("Burstable", "BestEffort"), message=("m",), reason=("",)),
            host_ip=f"10.1.0.{number}",
            host_ips=chance.choice(((), (v.HostIP(ip=f"10.1.0.{number}"),))),
            start_time=f"2026-01-01T00:01:{number:02}Z",
        )
        change = compare_objects(
            schema, *(parse_json(encode(v.Pod(status=each))) for each in (pod.status, first))
        )
        entries = shared.record_update(
            pod, replace(pod, status=first), "kubelet", now
        ).metadata.managed_fields
        owned = {entry.manager: decode_fields_v1(bytes(entry.fields_v1)) for entry in entries}
        assert owned["kubelet"] == change.added | change.modified
        assert entries[:1] == pod.metadata.managed_fields
        assert entries[1].time == f"1970-01-01T00:00:0{now}Z"
