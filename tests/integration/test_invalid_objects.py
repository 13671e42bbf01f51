"""Stored objects that validation would refuse, as dumps and backups have them, fail alone.

A run takes the values that older releases accepted, and some parts of the other variants. Each part has every kind.
``HYPOTHESIS_PROFILE=search`` takes all parts.
"""

import asyncio
import json
import os
import re
from contextlib import suppress
from pathlib import Path

import dns.name
import pytest
from msgspec.structs import replace

from kube import Cluster, InvalidError, Snapshot
from kube.apimachinery.errors import ApiError, ignoring_errors, is_not_found
from kube.cluster.config import default_node_config
from kube.cri.network import nftables
from kube.cri.network.policy import NetworkPolicyTableBuilder
from kube.dns import messages
from kube.dns.index import ClusterDNSIndex
from kube.dns.zone import Zone
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.nftables.ruleset import Ruleset
from kube.proxy.settings import build_proxier_settings
from kube.simulation import LoopClock, run
from kube.snapshots.contents import SnapshotContents
from kube.store.kv import KeyValue
from kube.why.answer import why
from kube.why.report import describe_unready_objects
from kube.why.workloads import KINDS
from tests.apiserver.every_resource import POD
from tests.integration.extreme_objects import least
from tests.integration.invalid_objects import (
    ADDITIONS,
    BAD,
    LIMITED,
    REQUIRED,
    RUNTIME_CONFIG,
    SHARED,
    TABLE,
    WEBHOOK,
    all_variants,
    custom_trees,
    merged,
    stored,
    stored_resources,
)
from tests.integration.test_extreme_objects import complaints  # noqa: F401  # a fixture

PARTS = 32
SEARCH = os.environ.get("HYPOTHESIS_PROFILE") == "search"
LEGACY = re.compile(
    r"matchExpressions\.0\.values = \['n|= \[?'?010\.|x%|: status is missing|(pod|job)-x\d+: (metadata.generation = -1|status.(completionTime|failed|succeeded) =)"
)
NEIGHBOURS = Path(__file__).with_name("healthy_neighbours.yaml")
CONVERGED = {
    "deployment/web": lambda found: found.status.ready_replicas == 2,
    "statefulset/db": lambda found: found.status.ready_replicas == 1,
    "daemonset/agent": lambda found: found.status.number_ready >= 2,
    "replicaset/gpu": lambda found: found.status.ready_replicas == 1,
    "job/once": lambda found: found.status.succeeded == 1,
    "pdb/web": lambda found: found.status.disruptions_allowed == 1,
    "endpoints/web": lambda found: [len(each.addresses) for each in found.subsets] == [2],
    "resourcequota/q": lambda found: "pods" in found.status.used,
}
NODES = [replace(default_node_config(number), capacity={"pods": "250"}) for number in range(2)]


def chosen(part):
    if part == "legacy":
        return [each for each in all_variants() if LEGACY.search(str(each))]
    return all_variants()[part::PARTS]


def trees_of(variants):
    """The variants, with their namespaces and with the counterparts without which policies and bindings do nothing."""
    trees = [each.tree() for each in variants]
    namespace = TABLE.by_api_version("v1", "Namespace")
    trees += (stored(namespace, name, {"spec": {"finalizers": ["kubernetes"]}}) for name in (SHARED, LIMITED))
    for kind in ("ValidatingAdmissionPolicy", "MutatingAdmissionPolicy"):
        policy, binding = (
            TABLE.by_api_version("admissionregistration.k8s.io/v1", each) for each in (kind, f"{kind}Binding")
        )
        trees.append(stored(policy, "healthy", merged(least(policy)[0], ADDITIONS[policy.plural][0])))
        names = [each.name for each in variants if each.resource is policy]
        trees += (
            stored(binding, name, merged(least(binding)[0], {"spec": {"policyName": name}})) for name in names
        )
    return trees


def as_backup(trees, _):
    """The store has the objects exactly as they are."""
    keys = []
    for revision, tree in enumerate(trees, 2):
        resource, metadata = TABLE.by_api_version(tree["apiVersion"], tree["kind"]), tree["metadata"]
        prefix = resource.prefix() if resource else "/registry/example.org/pools/"
        key = prefix + f"{metadata['namespace']}/{metadata['name']}".lstrip("/")
        keys.append(KeyValue(key.encode(), json.dumps(tree).encode(), revision, revision, 1, 0))
    return Snapshot(SnapshotContents(revision=len(keys) + 2, keys=tuple(keys)))


def as_dump(trees, folder):
    path = folder / "dump.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": trees}))
    return Snapshot.load(path)


def test_each_part_has_every_stored_kind():
    for part in range(PARTS):
        assert {each.resource.gvr for each in chosen(part)} == {each.gvr for each in stored_resources()}


@pytest.mark.long
@pytest.mark.parametrize(
    ("part", "source"),
    [
        (part, source)
        for part in ("legacy", *range(PARTS if SEARCH else 2))
        for source in (as_backup, as_dump)
    ],
)
def test_invalid_objects_stop_no_others(part, source, complaints, tmp_path):  # noqa: F811  # the fixture
    variants = chosen(part)
    print(*variants, sep="\n")  # noqa: T201  # the report of a failure says what each name stands for
    snapshot = source(trees_of(variants), tmp_path)

    async def main():
        clock = LoopClock(1_800_000_000)
        async with Cluster(
            snapshot=snapshot, nodes=NODES, clock=clock, seed=1, runtime_config=RUNTIME_CONFIG
        ) as cluster:
            client = cluster.client
            await client.apply(NEIGHBOURS, namespace=SHARED)
            for name, condition in CONVERGED.items():
                await client.wait_for(*name.split("/"), condition, namespace=SHARED, timeout=120)
            await asyncio.sleep(20)  # virtual time, for probes and autoscalers
            await ask_admission(client)
            await explain(client, variants)
            await delete_all(client, variants)
            assert [actor.path for actor in cluster.system.describe() if actor.restarts] == []

    run(main())
    assert complaints.found == []


@pytest.mark.long
@pytest.mark.parametrize("source", [as_backup, as_dump])
def test_invalid_custom_resources_stop_no_others(source, complaints, tmp_path):  # noqa: F811  # the fixture
    """Each has an autoscaler, a pod with a PodDisruptionBudget, and a finalizer of the garbage collector."""
    trees = list(custom_trees())
    names = sorted(each["metadata"]["name"] for each in trees if each["kind"] == "Pool")
    snapshot = source([*trees_of(()), *trees], tmp_path)

    async def main():
        async with Cluster(snapshot=snapshot, nodes=NODES, clock=LoopClock(1_800_000_000), seed=1) as cluster:
            client = cluster.client
            await client.apply(NEIGHBOURS, namespace=SHARED)
            for name, condition in CONVERGED.items():
                await client.wait_for(*name.split("/"), condition, namespace=SHARED, timeout=120)
            await client.wait_for(
                "pdb", "healthy", lambda now: now.status.expected_pods > 0, namespace=SHARED, timeout=120
            )
            await asyncio.sleep(20)
            assert [each.metadata.name for each in await client.list("pools", namespace=SHARED)] == names
            await describe_unready_objects(client, client.logs)
            await client.delete_collection("pools", namespace=SHARED, propagation_policy="Foreground")
            await delete_all(client, ())
            assert [actor.path for actor in cluster.system.describe() if actor.restarts] == []

    run(main())
    assert complaints.found == []


async def ask_admission(client):
    """The invalid policies, webhooks, quotas and limits may refuse these objects, but only with an API error."""
    for kind, tree in (("PodTemplate", {"template": {"spec": POD}}), ("Pod", {"spec": POD})):
        with suppress(ApiError):
            await client.create(
                {"apiVersion": "v1", "kind": kind, "metadata": {"name": "new"}, **tree}, namespace=LIMITED
            )


async def explain(client, variants):
    await describe_unready_objects(client, client.logs)
    for each in variants:
        if each.resource.kind in ("Pod", *KINDS):
            with ignoring_errors(is_not_found):
                await why(client, f"{each.resource.plural}/{each.name}", namespace=SHARED)


async def delete_all(client, variants):
    for each in variants:
        if not each.resource.namespaced:  # as in Kubernetes, an unavailable APIService keeps namespaces
            with ignoring_errors(is_not_found):
                await client.delete(each.resource.type, each.name)
    for name in (SHARED, LIMITED):
        await client.delete("namespace", name)
        await client.wait_for_deletion("namespace", name, timeout=300)


# What becomes of the invalid objects themselves is as in Kubernetes.

OLD = {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": [BAD]}]}


def with_stored(*objects):
    """Runs a coroutine function with the client of a cluster that has these kinds, names and trees in its store."""
    trees = [stored(TABLE.resolve(kind)[0], name, tree) for kind, name, tree in objects]

    async def main(test):
        snapshot = as_backup([*trees_of(()), *trees], None)
        async with Cluster(snapshot=snapshot, nodes=1, clock=LoopClock(1_800_000_000)) as cluster:
            await test(cluster.client)

    return lambda test: run(main(test))


def pod(**spec):
    return {"metadata": {"labels": {"app": "db"}}, "spec": {**POD, **spec}}


def test_a_pod_disruption_budget_with_a_malformed_selector_allows_nothing():
    old = {"spec": {"minAvailable": 0, "selector": OLD}, "status": {"disruptionsAllowed": 1}}

    @with_stored(("pdb", "old", old))
    async def _(client):
        found = await client.wait_for("pdb", "old", lambda now: now.status.conditions, namespace=SHARED)
        assert (found.status.disruptions_allowed, found.status.conditions[0].reason) == (0, "SyncFailed")


def test_a_pod_with_a_malformed_affinity_counts_on_its_node_but_is_not_scheduled():
    affinity = {"podAntiAffinity": {REQUIRED: [{"topologyKey": "zone", "labelSelector": OLD}]}}
    large = [{"name": "c", "image": "app", "resources": {"requests": {"cpu": "20"}}}]

    @with_stored(
        ("pod", "bound", pod(nodeName="node-0", affinity=affinity, containers=large)),
        ("pod", "waiting", pod(affinity=affinity)),
        ("pod", "large", pod(containers=large)),
    )
    async def _(client):
        await client.wait_for("pod", "bound", "Ready", namespace=SHARED)  # although it had no status
        await asyncio.sleep(20)
        for name, reason in (
            ("waiting", "parsing pod: requiredAntiAffinityTerms"),
            ("large", "Insufficient cpu"),
        ):
            (condition,) = (await client.get("pod", name, namespace=SHARED)).status.conditions
            assert reason in condition.message


def test_a_stateful_set_keeps_the_revision_of_an_older_release():
    """That template lacks the defaults of today."""
    template = {"$patch": "replace", **pod()}
    revision = {
        "metadata": {"labels": {"app": "db"}},
        "revision": 1,
        "data": {"spec": {"template": template}},
    }
    spec = {"selector": {"matchLabels": {"app": "db"}}, "template": pod()}

    @with_stored(("controllerrevision", "db-old", revision), ("statefulset", "db", {"spec": spec}))
    async def _(client):
        found = await client.wait_for(
            "statefulset", "db", lambda now: now.status.ready_replicas, namespace=SHARED
        )
        assert found.status.update_revision == "db-old"


def test_a_replica_set_whose_selector_misses_its_template_creates_no_pods():
    @with_stored(
        ("replicaset", "lost", {"spec": {"selector": {"matchLabels": {"app": "web"}}, "template": pod()}})
    )
    async def _(client):
        await asyncio.sleep(5)
        assert list(await client.list("pods", namespace=SHARED)) == []


def test_a_webhook_with_a_malformed_selector_fails_only_the_requests_of_its_rules():
    @with_stored(
        ("validatingwebhookconfiguration", "old", {"webhooks": [{**WEBHOOK, "objectSelector": OLD}]})
    )
    async def _(client):
        named = {"apiVersion": "v1", "metadata": {"name": "new"}}
        await client.create({**named, "kind": "ConfigMap"})
        with pytest.raises(ApiError, match=f"Internal error occurred: .*{BAD}"):
            await client.create({**named, "kind": "PodTemplate", "template": pod()})


def test_an_invalid_object_gets_a_status_and_loses_finalizers_but_takes_no_other_change():
    @with_stored(
        (
            "pod",
            "old",
            merged(pod(nodeName="node-0"), {"metadata": {"labels": {"a": BAD}, "finalizers": ["a/b"]}}),
        )
    )
    async def _(client):
        await client.wait_for("pod", "old", "Ready", namespace=SHARED)
        with pytest.raises(InvalidError):
            await client.patch("pod", "old", {"metadata": {"labels": {"b": "b"}}}, namespace=SHARED)
        await client.delete("pod", "old", namespace=SHARED)
        with pytest.raises(InvalidError):
            await client.patch("pod", "old", {"metadata": {"labels": {"b": "?"}}}, namespace=SHARED)
        await client.patch("pod", "old", {"metadata": {"finalizers": None}}, namespace=SHARED)
        await client.wait_for_deletion("pod", "old", namespace=SHARED)


# kube-proxy, DNS and network policies run only with real nodes, so their cores get the objects directly.


def decoded(plural):
    return [decode(each.resource, each.tree()) for each in all_variants() if each.resource.plural == plural]


def decode(resource, tree):
    return resource.objects.default(resource.objects.decode(json.dumps(tree).encode()))


def healthy(version, kind, name, tree):
    resource = TABLE.by_api_version(version, kind)
    return decode(resource, stored(resource, name, tree))


def services_and_slices():
    """Each invalid Service has valid endpoints, and the invalid slices belong to a valid Service."""
    web = healthy("v1", "Service", "web", {"spec": {"clusterIP": "10.96.0.9", "ports": [{"port": 80}]}})
    services, slices = (
        [replace(web, spec=replace(web.spec, cluster_ips=("10.96.0.9",))), *decoded("services")],
        decoded("endpointslices"),
    )
    for service in services:
        name = service.metadata.name
        tree = {
            "metadata": {"labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": ["10.244.0.9"]}],
            "ports": [{"port": 80, "name": each} for each in ("", BAD)],
        }
        slices.append(healthy("discovery.k8s.io/v1", "EndpointSlice", name, tree))
    return services, slices


def invalid_lines(table):
    """nftables refuses a whole table for one such value."""
    lines = nftables.replace_table_script("ip test", table).splitlines()
    return [
        line for line in lines if " priority " not in line and re.search(rf"{BAD}|[ /]-1|\b010\.|x%", line)
    ]


def test_the_rules_of_services_have_only_valid_values():
    services, slices = services_and_slices()
    tracker = ChangeTracker("IPv4", "node-0")
    for each in services:
        tracker.on_service_changed(None, each)
    for each in slices:
        tracker.endpoint_slice_changed(None, each)
    ranges = [cidr for each in decoded("servicecidrs") for cidr in each.spec.cidrs]
    ruleset = Ruleset(build_proxier_settings("IPv4", None, ranges))
    ruleset.update(tracker.pop_changes(), 0.0)
    assert "service-shared/web/tcp/" in ruleset.table.chains
    assert invalid_lines(ruleset.table) == []
    for node in decoded("nodes"):
        assert not re.search(rf"{BAD}|010\.", str(build_proxier_settings("IPv4", node, ())))


@pytest.mark.long
def test_the_rules_of_network_policies_have_only_valid_values():
    rules = NetworkPolicyTableBuilder("node-0")
    for policy in decoded("networkpolicies"):
        rules.set_policy(policy)
    for pod in decoded("pods"):
        rules.set_pod(pod)
    assert "ip saddr 10.0.0.0/8 tcp dport { 80 } accept" in nftables.replace_table_script(
        "ip test", rules.build_table()
    )
    assert invalid_lines(rules.build_table()) == []


def test_dns_answers_with_the_valid_addresses():
    services, slices = services_and_slices()
    index = ClusterDNSIndex()
    index.namespaces.add(SHARED)
    for each in services:
        index.on_service_changed(None, each)
    for each in slices:
        index.endpoint_slice_changed(None, each)
    names = [each.metadata.name for each in services] + [
        f"{host}.web" for host in ("10-244-0-9", "10-96-0-20")
    ]
    found = set()
    for name in (f"{each}.{SHARED}.svc.cluster.local" for each in names):
        for kind in ("A", "SRV"):
            sets = messages.to_rrsets(Zone(index).answer(name, kind).records, dns.name.from_text(name))
            found.update(str(record) for each in sets for record in each if kind == "A")
    assert found == {"10.96.0.9", "10.96.0.20", "10.244.0.9"}
