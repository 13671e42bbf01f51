"""The feature gates that act on objects, in both positions."""

import asyncio
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kube import Cluster, ConfigurationError
from kube.api.releases.features import FEATURE_SPECS, LATEST, list_ineffective_gates, resolve_features
from kube.api.releases.gated_fields import FieldMatcher
from kube.api.types.core_v1 import Pod, PodSpec
from kube.apimachinery.errors import ApiError
from kube.base.version import KUBERNETES_VERSIONS
from kube.testing.thread import cluster_in_thread
from tests.api.releases.gate_cases import GATES, PODS, describe_reply, run_steps
from tests.compatibility.rest import Rest

BARE: dict[str, Any] = {
    "nodes": 0,
    "controllers": (),
    "scheduler": False,
    "disable_admission_plugins": ("ServiceAccount",),
}
CONTAINER = {"name": "a", "image": "a"}
POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": [CONTAINER]}}
GATE_TESTS = (
    "api/releases/gate_cases.py",
    "api/releases/test_gates.py",
    "apiserver/endpoints/test_ordinary_clients.py",
    "apiserver/http/test_http2.py",
    "apiserver/test_gated_settings.py",
    "compatibility/test_server_gates.py",
)


def as_list(expected: str | list[str] | None) -> list[str]:
    return [expected] if isinstance(expected, str) else expected or []


@pytest.mark.long
@pytest.mark.parametrize("is_on", [False, True], ids=["off", "on"])
@pytest.mark.parametrize("name", GATES)
def test_a_gate_decides_the_response(name: str, is_on: bool, tmp_path: Path) -> None:
    gate, kubeconfig = GATES[name], tmp_path / "kubeconfig"
    gates = dict.fromkeys(gate.needs, True) | {name: is_on}
    with (
        cluster_in_thread(kubeconfig, kubernetes_version=gate.version, feature_gates=gates, **BARE),
        closing(Rest(kubeconfig)) as server,
    ):
        for number, case in enumerate(gate.cases):
            reply = run_steps(server, case.steps, f"case-{number}")
            text = describe_reply(reply)
            present, absent = (case.on, case.off) if is_on else (case.off, case.on)
            assert present is not None or reply.status < 300, (number, text)
            assert all(part in text for part in as_list(present)), (number, text)
            assert not any(part in text for part in as_list(absent)), (number, text)


@pytest.mark.parametrize("version", KUBERNETES_VERSIONS)
def test_each_gate_that_can_be_changed_has_an_effect_or_a_warning(version: str) -> None:
    """The table removes a gate's fields, resources and plugins. Any other effect needs a test that names the gate."""
    tests = "".join((Path(__file__).parents[2] / path).read_text(encoding="utf-8") for path in GATE_TESTS)
    for name, gate in FEATURE_SPECS.items():
        if gate.state_in_version(version) not in ("on", "off") or name == "GangScheduling":
            continue  # GangScheduling follows GenericWorkload
        is_on = not gate.is_enabled_by_default(version)
        alone = list(list_ineffective_gates(version, {name: is_on}))
        if gate.effect == "none":
            assert alone == [f"the feature gate {name} has no effect here"]
            continue
        assert gate.effect in ("api", "partial"), name
        assert gate.fields or gate.resources or gate.plugins or f'"{name}"' in tests, name
        assert not alone


def test_gates_with_their_defaults_give_no_warning() -> None:
    gates = {name: name in LATEST for name in FEATURE_SPECS}
    assert not list(list_ineffective_gates(LATEST.version, gates))


@pytest.mark.parametrize(
    ("settings", "gates", "warnings"),
    [
        (BARE, {"EventedPLEG": True}, ["EventedPLEG has no effect here"]),
        (BARE | {"kubernetes_version": "1.33"}, {"KubeletPSI": True}, ["KubeletPSI has no effect here"]),
        (BARE, {"AllAlpha": False}, ["AllAlpha sets only the gates that have an effect"]),
        (BARE, {"PodDeletionCost": False}, []),
        ({}, {"WatchList": False, "GenericWorkload": True, "PodLevelResources": False, "PodDeletionCost": True}, []),
        ({}, {"EventedPLEG": True}, ["EventedPLEG has no effect here"]),
    ],
)  # fmt: skip
async def test_a_cluster_warns_of_gates_that_do_less_than_in_kubernetes(
    settings: dict[str, Any], gates: dict[str, bool], warnings: list[str], caplog: pytest.LogCaptureFixture
) -> None:
    async with Cluster(feature_gates=gates, **settings):
        logged = [each for each in caplog.messages if "feature gate" in each]
    assert len(logged) == len(warnings)
    assert all(part in line for part, line in zip(warnings, logged, strict=True))


@pytest.mark.parametrize("name", [name for name, gate in GATES.items() if gate.needs and "Evict" not in name])
def test_the_gates_of_pod_groups_need_pod_groups(name: str) -> None:
    with pytest.raises(ValueError, match=f"{name} is enabled, but depends on .*GenericWorkload"):
        resolve_features(None, {name: True})


def test_the_runtime_config_alone_lets_pod_groups_share_claims() -> None:
    name, beta = "DRAWorkloadResourceClaims", {"scheduling.k8s.io/v1beta1": True}
    assert name in resolve_features(None, {}, beta)
    assert name not in resolve_features(None, {name: False}, beta)
    assert name not in resolve_features(None, {"GenericWorkload": True}, beta)


async def test_objects_stay_updatable_after_their_gate_is_turned_off() -> None:
    container = CONTAINER | {
        "env": [{"name": "1a"}],
        "lifecycle": {"preStop": {"sleep": {"seconds": 0}}},
        "securityContext": {"procMount": "Unmasked"},
    }
    spec = {"containers": [container], "hostUsers": False, "dnsConfig": {"searches": ["a_b"]}}
    async with Cluster(kubernetes_version="1.33", **BARE) as cluster:
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec}
        )
        snapshot = await cluster.snapshot()
    gates = {name: False for name, gate in GATES.items() if gate.version == "1.33"} | {"ProcMountType": False}
    async with Cluster(snapshot=snapshot, feature_gates=gates) as copy:
        pod = await copy.client.patch("pod", "a", {"metadata": {"labels": {"a": "b"}}})
        assert pod.spec.containers[0].security_context.proc_mount == "Unmasked"


async def test_a_group_that_has_claims_keeps_its_claim_statuses_without_the_gate() -> None:
    spec = {"schedulingPolicy": {"basic": {}}, "resourceClaims": [{"name": "a", "resourceClaimName": "a"}]}
    group = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "metadata": {"name": "a"}}
    async with Cluster(runtime_config={"scheduling.k8s.io/v1beta1": True}, **BARE) as cluster:
        await cluster.client.create(group | {"spec": spec})
        snapshot = await cluster.snapshot()
    async with Cluster(snapshot=snapshot, feature_gates={"GenericWorkload": True}) as copy:
        status = {"status": {"resourceClaimStatuses": [{"name": "a"}]}}
        patched = await copy.client.patch("podgroups", "a", status, subresource="status")
        assert patched.status.resource_claim_statuses


@pytest.mark.parametrize(
    "gates",
    [
        {"PodDeletionCost": False},
        {"StatefulSetRecreateStrategy": True},
        {"QOSReserved": True},
        {"AllBeta": False},
    ],
)
async def test_a_cluster_refuses_a_gate_that_its_components_would_have_to_follow(
    gates: dict[str, bool],
) -> None:
    with pytest.raises(ConfigurationError, match="the components here don't follow it"):
        await Cluster(feature_gates=gates).start()


async def copy_with_components(gates: dict[str, bool], **settings: Any) -> Cluster:
    """A snapshot keeps its gates, so that one of an earlier release still starts."""
    async with Cluster(feature_gates=gates, **BARE | settings) as original:
        return Cluster(snapshot=await original.snapshot(), controllers=("*",), scheduler=True)


async def test_the_controller_reports_that_it_lacks_the_recreate_strategy() -> None:
    spec = {
        "selector": {"matchLabels": {"a": "b"}},
        "template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [CONTAINER]}},
        "updateStrategy": {"type": "Recreate"},
    }
    async with await copy_with_components({"StatefulSetRecreateStrategy": True}) as cluster:
        await cluster.client.create(
            {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "a"}, "spec": spec}
        )
        await cluster.settled()
        assert [each.reason for each in await cluster.client.list("events")] == ["UnknownStrategy"]
        assert not await cluster.client.list("pods")


@pytest.mark.parametrize(
    ("version", "gates", "on", "off"),
    [
        ("1.34", {"AllAlpha": True}, ["EnvFiles", "PodLevelResources"], ["CoordinatedLeaderElection"]),
        ("1.34", {"AllAlpha": True, "EnvFiles": False}, ["HostnameOverride"], ["EnvFiles"]),
        ("1.35", {"AllBeta": False}, ["SidecarContainers"], ["EnvFiles", "WatchList"]),
        ("1.35", {"AllBeta": False, "WatchList": True}, ["WatchList"], ["EnvFiles"]),
        ("1.37", {"AllBeta": False}, ["HostnameOverride"], ["EnvFiles"]),
        ("1.37", {"AllBeta": True}, ["GenericWorkload"], ["CompositePodGroup"]),
    ],
)
def test_all_alpha_and_all_beta_set_the_other_gates_of_their_stage(version, gates, on, off) -> None:
    features = resolve_features(version, gates)
    assert [name for name in (*on, *off) if name in features] == on


@pytest.mark.long
@pytest.mark.parametrize("version", KUBERNETES_VERSIONS)
@pytest.mark.parametrize("is_on", [False, True], ids=["off", "on"])
async def test_pods_run_with_all_alpha_and_beta_gates(version: str, is_on: bool) -> None:
    gates = {"AllAlpha": is_on, "AllBeta": is_on}
    async with await copy_with_components(gates, kubernetes_version=version) as cluster:
        await cluster.add_node("node-0")
        await cluster.client.create(POD)
        await cluster.client.wait_for("pod", "a", lambda pod: pod.status.phase == "Running")


async def test_before_1_37_pods_can_name_a_pod_group_but_the_api_is_not_served() -> None:
    pod = POD | {"spec": POD["spec"] | {"schedulingGroup": {"podGroupName": "a"}}}
    async with Cluster(kubernetes_version="1.36", feature_gates={"GenericWorkload": True}, **BARE) as cluster:
        assert (await cluster.client.create(pod)).spec.scheduling_group.pod_group_name == "a"
    with pytest.raises(ValueError, match=r"1\.36 does not serve scheduling\.k8s\.io/v1beta1"):
        resolve_features("1.36", {"GenericWorkload": True}, {"scheduling.k8s.io/v1beta1": True})


async def test_the_legacy_allocator_uses_each_ip_once_and_writes_no_ip_addresses() -> None:
    def service(name: str, ip: str = "") -> dict[str, Any]:
        spec = {"clusterIP": ip, "ports": [{"port": 80}]}
        return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}

    small = BARE | {"service_cluster_ip_range": "10.96.0.0/28"}
    legacy = {"feature_gates": {"MultiCIDRServiceAllocator": False}, "kubernetes_version": "1.33"}
    async with Cluster(listen=("127.0.0.1", 0), **legacy, **small) as cluster:
        client = cluster.client
        created = await asyncio.gather(*(client.create(service(f"s{number}")) for number in range(13)))
        ips = [each.spec.cluster_ip for each in created]
        assert set(ips) == {f"10.96.0.{number}" for number in range(2, 15)}
        with pytest.raises(ApiError, match="range is full"):
            await client.create(service("late"))
        with pytest.raises(ApiError, match=r"The range of valid IPs is 10\.96\.0\.0/28"):
            await client.create(service("outside", "10.0.0.1"))
        await client.delete("service", "s0")
        assert (await client.create(service("late"))).spec.cluster_ip == ips[0]
        assert not await client.list("ipaddresses")
        assert not await client.list("servicecidrs")
        snapshot = await cluster.snapshot()
    for settings in (legacy, {}):
        async with Cluster(snapshot=snapshot, **settings, **small) as copy:
            with pytest.raises(ApiError, match="provided IP is already allocated"):
                await copy.client.create(service("again", ips[1]))


@pytest.mark.parametrize("is_on", [False, True])
def test_gates_decide_the_debug_pages_and_unsafe_deletion(is_on: bool, tmp_path: Path) -> None:
    gates = dict.fromkeys(("ComponentFlagz", "ComponentStatusz", "AllowUnsafeMalformedObjectDeletion"), is_on)
    with (
        cluster_in_thread(tmp_path / "kubeconfig", feature_gates=gates, **BARE),
        closing(Rest(tmp_path / "kubeconfig")) as server,
    ):
        for page in ("/flagz", "/statusz"):
            assert server("GET", page, accept="text/plain").status == (200 if is_on else 404)
        assert server("POST", PODS, POD).status == 201
        unsafe = {"ignoreStoreReadErrorWithClusterBreakingPotential": True}
        assert server("DELETE", f"{PODS}/a", unsafe).status == (409 if is_on else 200)


def test_an_update_is_searched_for_gated_fields_only_where_it_differs():
    matcher, pod = FieldMatcher(Pod, ["core/v1.PodSpec.hostUsers"]), Pod(spec=PodSpec(host_users=False))
    assert matcher.occur_in(pod, Pod())
    assert not matcher.occur_in(pod, replace(pod))
