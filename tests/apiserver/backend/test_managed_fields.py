"""The diff of structs gives the managed fields that the general algorithm gives."""

import asyncio
import random
from contextlib import suppress
from functools import partial
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec import Raw, inspect
from msgspec.structs import replace

from kube.api.resources import BUILTIN, build_builtin_resource_table
from kube.api.types import core_v1 as v
from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.rbac_v1 import ClusterRole, PolicyRule
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.managedfields.compare import compare_objects
from kube.apimachinery.managedfields.diff import UnusualChangeError, diff_objects
from kube.apimachinery.managedfields.fieldsets import decode_fields_v1, encode_field_tree, encode_fields_v1
from kube.apimachinery.managedfields.manager import FieldManager
from kube.apimachinery.managedfields.schema import DEDUCED
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.serializer import encode
from kube.apiserver.backend.conversions import WebhookConversions
from kube.apiserver.backend.managed_fields import ManagedFieldsTracker
from kube.apiserver.registry.rest import Registry
from tests.variants import vary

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


STRINGS = ("", "a", "a b", "b", "10", "9", 'é"<')


def generate_json(rng: random.Random, depth: int = 0) -> object:
    if depth < 3 and rng.random() < 0.6:
        return {key: generate_json(rng, depth + 1) for key in rng.sample(STRINGS[:4], rng.randrange(4))}
    return rng.choice((1, True, 1.0, None, "a", [], [1], [True], [{"a": 1}]))


def mutate(rng: random.Random, kind: inspect.Type, value, depth: int = 0):
    """Returns a value of the type that shares most parts with ``value``, which may be None."""
    match kind:
        case inspect.UnionType():
            return mutate(rng, rng.choice((kind.types[0], *kind.types)), value, depth)
        case inspect.StructType(cls=cls) if (
            cls.__module__.endswith("flowcontrol_v1") and "Condition" in cls.__name__
        ):
            # Only these items can lack their key. The diff does not look for that in a status that it skips.
            return cls(type=rng.choice("ab"), reason=rng.choice(STRINGS))
        case inspect.StructType():
            value = value or kind.cls()
            chosen = [
                each for each in kind.fields if each.name not in ("managed_fields", "kind", "api_version")
            ]
            chosen = rng.sample(chosen, min(len(chosen), max(0, 6 - depth)))
            return replace(
                value,
                **{
                    each.name: mutate(rng, each.type, getattr(value, each.name), depth + 1) for each in chosen
                },
            )
        case inspect.VarTupleType():
            items = [each for each in (*(value or ()), None, None) if rng.random() < 0.6]
            return tuple(
                each if each and rng.random() < 0.5 else mutate(rng, kind.item_type, each, depth)
                for each in items
            )
        case inspect.DictType():
            kept = {key: each for key, each in (value or {}).items() if rng.random() < 0.7}
            return kept | {
                key: mutate(rng, kind.value_type, None, depth + 1)
                for key in rng.sample(STRINGS, rng.randrange(3))
            }
        case inspect.RawType():
            return Raw(encode(generate_json(rng)))
    scalars = {
        inspect.StrType: STRINGS,
        inspect.IntType: (0, 9, 10),
        inspect.BoolType: (False, True),
        inspect.BytesType: (b"", b"a"),
    }
    return rng.choice(scalars.get(type(kind), (value if rng.random() < 0.5 else None,)))


def check_against_general_algorithm(resource, change, rng: random.Random) -> None:
    table = build_builtin_resource_table()
    pairs = []
    for subresource in ("", "status") if resource.subresource("status") else ("",):
        usual, general = (
            ManagedFieldsTracker(table, resource, resource, subresource, None) for _ in range(2)
        )
        general._ignored = None
        usual._manager.record_changes = Mock(wraps=usual._manager.record_changes)
        pairs.append((usual, general))
    for _ in range(12):
        old = None
        for now in range(6):
            usual, general = rng.choice(pairs) if old else pairs[0]
            arguments = old, change(old or resource.objects.zero), rng.choice(("a", "b", "")), now // 2
            old = usual.record_write(*arguments)
            assert encode(old.metadata.managed_fields) == encode(
                general.record_write(*arguments).metadata.managed_fields
            )
    assert sum(usual._manager.record_changes.call_count for usual, _ in pairs) >= 12


@pytest.mark.parametrize(
    "resource", [each for each in BUILTIN if each.stored], ids=lambda each: "/".join(each.gvr)
)
def test_random_changes_of_a_built_in_kind_agree_with_the_general_algorithm(resource):
    rng = random.Random(resource.plural)
    kind = inspect.type_info(type(resource.objects.zero))

    def change(old):
        while True:
            with suppress(ValueError):  # such as an invalid quantity
                return mutate(rng, kind, old)

    check_against_general_algorithm(resource, change, rng)


@pytest.mark.parametrize("seed", range(20))
def test_random_changes_of_untyped_json_agree_with_the_general_algorithm(seed):
    rng = random.Random(seed)
    compared = 0
    for _ in range(100):
        old, new = ({"spec": generate_json(rng), "status": generate_json(rng, 3)} for _ in range(2))
        with suppress(UnusualChangeError):
            changed, removed = map(encode_field_tree, diff_objects(DEDUCED, old, new))
            expected = compare_objects(DEDUCED, old, new)
            assert changed == encode_fields_v1(expected.added | expected.modified)
            assert removed == encode_fields_v1(expected.removed)
            compared += 1
    assert compared >= 5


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
    shared.record_write(None, ClusterRole(rules=(PolicyRule(verbs=("list",)),)), "m", 0)
    role = shared.record_write(
        None, ClusterRole(metadata=ObjectMeta(name="r", labels=labels), rules=rules), "m", 0
    )
    assert "".join(bytes(entry.fields_v1).decode() for entry in role.metadata.managed_fields) == expected


def test_elements_of_sets():
    """Addresses in the ranges of nodes are not taken for each other."""
    shared = fields("v1", "Node", "")
    for number in range(3):
        ranges = f"10.0.{number}.0/24", f"10.0.{2 - number}.0/24"
        node = shared.record_write(None, v.Node(spec=v.NodeSpec(pod_cidrs=ranges[:1])), "m", 0)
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
    lease = leases.record_write(None, lease, "kubelet", 0)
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


def some(chance: random.Random, **fields: tuple[object, ...]) -> dict[str, object]:
    """About half of the fields, each with one of its values."""
    return {name: chance.choice(values) for name, values in fields.items() if chance.random() < 0.5}


def test_first_statuses():
    """Each pod's manager owns that pod's own address."""
    shared, schema = fields(), build_builtin_resource_table().by_api_version("v1", "Pod").objects.merge_schema
    for number in range(30):
        chance, now = random.Random(number % 5), number // 10
        pod = v.Pod(
            metadata=ObjectMeta(labels={"a": "b"}), status=v.PodStatus(phase="Pending", qos_class="Burstable")
        )
        pod = fields(subresource="").record_write(None, pod, "creator", 0)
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


def test_only_the_last_of_two_entries_of_one_manager_is_kept():
    tracker = fields(subresource="")
    first, last = (
        tracker.record_write(None, v.Pod(metadata=ObjectMeta(labels={key: ""})), "a", 0) for key in "xy"
    )
    entries = first.metadata.managed_fields + last.metadata.managed_fields
    pod = v.Pod(metadata=ObjectMeta(labels={"x": "", "y": ""}, managed_fields=entries))
    assert tracker.record_write(pod, pod, "b", 1).metadata.managed_fields == entries[1:]


def test_the_oldest_of_more_than_ten_updaters_are_merged():
    tracker, pod = fields(subresource=""), None
    for number in range(11):
        labels = dict.fromkeys(map(str, range(number + 1)), "")
        pod = tracker.record_write(pod, v.Pod(metadata=ObjectMeta(labels=labels)), str(number), number)
    assert {each.manager for each in pod.metadata.managed_fields} == {
        "ancient-changes",
        *map(str, range(2, 11)),
    }


@pytest.mark.parametrize(
    ("kind", "subresource", "changes"),
    [
        (v.Node, "status", {"spec": {"unschedulable": True}}),
        (v.Namespace, "finalize", {"status": {"phase": "Active"}}),
        (v.Pod, "resize", {"spec": {"node_name": "n"}}),
    ],
)
def test_a_write_owns_nothing_that_its_subresource_cannot_change(kind, subresource, changes):
    old = fields("v1", kind.__name__, "").record_write(
        None, kind(metadata=ObjectMeta(labels={"a": ""})), "a", 0
    )
    new = fields("v1", kind.__name__, subresource).record_write(old, vary(old, **changes), "b", 1)
    assert new.metadata.managed_fields == old.metadata.managed_fields


def test_ordinary_writes_of_several_managers_do_not_need_the_general_algorithm(monkeypatch):
    monkeypatch.delattr(FieldManager, "update")
    tracker, pod = fields(subresource=""), None
    for keys in ("a", "ab", "abc"):
        pod = tracker.record_write(pod, v.Pod(metadata=ObjectMeta(labels=dict.fromkeys(keys, ""))), keys, 0)
    assert len(pod.metadata.managed_fields) == 3


async def test_later_conversions_do_not_search_the_resources_again():
    resource = build_builtin_resource_table().by_api_version("v1", "Pod")
    store = SimpleNamespace(storage=SimpleNamespace(converted=partial(asyncio.sleep, 0)))
    registry = SimpleNamespace(table=[resource], find_handlers=lambda _: SimpleNamespace(rest=store))
    conversions = WebhookConversions(registry, resource)
    ctx = SimpleNamespace(name="a", namespace="default")
    work = partial(conversions.convert, {"apiVersion": "v1", "kind": "Pod"}, "v1")
    first = await conversions.run_retrying_after_conversions(ctx, work)
    del registry.table
    assert await conversions.run_retrying_after_conversions(ctx, work) == first
