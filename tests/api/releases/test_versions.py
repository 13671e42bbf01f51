"""Clusters of older Kubernetes versions, and feature gates."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

import kube
from kube import ApiError, Cluster, ConfigurationError
from kube.api import schema
from kube.api.releases.features import FEATURE_SPECS, resolve_features
from kube.api.resources.table import list_runtime_config_keys
from kube.api.types.core_v1 import Lifecycle
from kube.apimachinery.errors import ignoring_errors, is_already_exists, is_not_found
from kube.apiserver.admission.plugins.names import PLUGINS
from kube.base.version import KUBERNETES_VERSIONS
from tests.apiserver.every_resource import TABLE_OF_ROWS

BARE: dict[str, Any] = {
    "nodes": 0,
    "controllers": (),
    "scheduler": False,
    "disable_admission_plugins": ("ServiceAccount",),
}
CONTAINER = {"name": "a", "image": "a"}
CLASS = {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "a"}}


def pod(**spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "a"},
        "spec": {"containers": [CONTAINER], **spec},
    }


def test_the_table_names_what_exists_and_each_working_gate_has_an_effect() -> None:
    source = "".join(path.read_text() for path in Path(kube.__file__).parent.glob("api*/**/*.py"))
    asked = set(re.findall(r'"([\w.]+)"\s+(?:not )?in\s+[\w.]*features\b', source))
    assert asked <= {
        name for name, change in FEATURE_SPECS.items() if change.effect in ("api", "partial", "release")
    }
    for change in FEATURE_SPECS.values():
        if (
            change.effect in ("api", "partial") and change.name != "GangScheduling"
        ):  # it follows GenericWorkload
            assert change.name in asked or change.fields or change.resources or change.plugins, change.name
        for package, kind, field in (name.split(".") for name in change.fields):
            assert field in [each.json for each in schema.fields_of(package, kind)]
        assert {"/".join(name.split("/")[:3]) for name in change.resources} <= list_runtime_config_keys()
        assert set(change.plugins) <= set(PLUGINS)


@pytest.mark.parametrize(
    ("version", "gates", "message"),
    [
        ("1.33", {"EnvFiles": True}, "Kubernetes 1.33 has no gate EnvFiles"),
        ("1.36", {"ImageVolume": False}, "feature is locked to true"),
        ("1.33", {"AuthorizeWithSelectors": False}, "requires AuthorizeWithSelectors feature"),
        ("1.36", {"WorkloadAwarePreemption": True}, "features that are disabled: .GangScheduling"),
        ("1.37", {"AllAlpha": True}, "features that are disabled: .GenericWorkload"),
        ("1.32", {}, "is one of 1.33, "),
    ],
)
def test_what_a_version_cannot_do_is_refused(version: str, gates: dict[str, bool], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        Cluster(kubernetes_version=version, feature_gates=gates)


def test_a_runtime_config_is_honoured_or_refused() -> None:
    assert "GenericWorkload" in resolve_features(None, {}, {"api/all": True})
    with pytest.raises(ValueError, match=r"1\.33 does not serve resource\.k8s\.io/v1"):
        resolve_features("1.33", {}, {"resource.k8s.io/v1": True})


def test_a_removed_gate_keeps_its_last_value() -> None:
    assert "LoadBalancerIPMode" in resolve_features("1.37")


async def test_two_versions_run_in_one_process() -> None:
    async with Cluster(kubernetes_version="v1.33.4", **BARE) as old, Cluster(**BARE) as new:
        assert (old.kubernetes_version, new.kubernetes_version) == ("1.33", "1.37")
        assert [(await each.client.version())["minor"] for each in (old, new)] == ["33", "37"]
        await new.client.create(CLASS)
        with pytest.raises(ApiError, match="could not find the requested resource"):
            await old.client.create(CLASS)
        restarting = pod(containers=[CONTAINER | {"restartPolicy": "Never"}])
        await new.client.create(restarting)
        with pytest.raises(ApiError, match="may not be set for non-init containers"):
            await old.client.create(restarting)
        with pytest.raises(ApiError, match=r'unknown field "spec\.hostnameOverride"'):
            await old.client.create(pod(hostnameOverride="b"))
        lenient = await old.client.create(pod(hostnameOverride="b"), field_validation="Ignore")
        assert lenient.spec.hostname_override is None
        with pytest.raises(ApiError, match="a qualified name must"):
            await old.client.create(pod(nodeSelector={"a/b/c": "a"}))


@pytest.mark.parametrize("is_on", [False, True])
async def test_a_gate_decides_whether_its_field_is_kept(is_on: bool) -> None:
    stopping = pod(os={"name": "linux"}, containers=[CONTAINER | {"lifecycle": {"stopSignal": "SIGINT"}}])
    async with Cluster(feature_gates={"ContainerStopSignals": is_on}, **BARE) as cluster:
        made = await cluster.client.create(stopping)
        assert made.spec.containers[0].lifecycle == (Lifecycle(stop_signal="SIGINT") if is_on else None)


async def test_a_served_version_can_be_turned_off() -> None:
    async with Cluster(runtime_config={"resource.k8s.io/v1": False}, **BARE) as cluster:
        with pytest.raises(ApiError, match="could not find the requested resource"):
            await cluster.client.create(CLASS)


async def test_a_snapshot_remembers_its_version_and_its_objects_stay_usable() -> None:
    async with Cluster(kubernetes_version="1.34", **BARE) as cluster:
        await cluster.client.create(pod(hostAliases=[{"ip": "010.0.0.1"}]))
        snapshot = await cluster.snapshot()
    async with Cluster(snapshot=snapshot) as copy:
        assert copy.kubernetes_version == "1.34"
    async with Cluster(snapshot=snapshot, kubernetes_version="1.37") as copy:
        await copy.client.patch("pod", "a", {"metadata": {"labels": {"a": "b"}}})
    with pytest.raises(ConfigurationError, match=r"from Kubernetes 1\.34, and can't be opened with 1\.33"):
        await Cluster(snapshot=snapshot, kubernetes_version="1.33").start()


async def test_an_object_stays_updatable_if_a_later_version_would_reject_it() -> None:
    container = CONTAINER | {"volumeDevices": [{"name": "v", "devicePath": "/v"}]}
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "v"}}]
    tree = pod(hostUsers=False, containers=[container], volumes=volumes)
    async with Cluster(kubernetes_version="1.33", **BARE) as cluster:
        await cluster.client.create(tree)
        snapshot = await cluster.snapshot()
    async with Cluster(snapshot=snapshot, kubernetes_version="1.37", **BARE) as copy:
        await copy.client.patch("pod", "a", {"metadata": {"labels": {"a": "b"}}})
        with pytest.raises(ApiError, match="volumeDevices: Forbidden: when `hostUsers` is false"):
            await copy.client.create(tree | {"metadata": {"name": "b"}})


async def create_one_of_each_kind(client: kube.Client) -> list[Any]:
    made = []
    for gvr, row in TABLE_OF_ROWS.items():
        if (resource := client.resources.get(*gvr)) is None:
            continue
        tree = json.loads(json.dumps(row.tree).replace("of the test", "default"))
        tree |= {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": {"name": row.name}}
        # Older versions lack some kinds, and some kinds have two versions that share their objects.
        with ignoring_errors(is_not_found, is_already_exists):
            made.append(await client.create(tree))
    return made


@pytest.mark.long
@pytest.mark.parametrize("version", KUBERNETES_VERSIONS)
async def test_a_rewrite_a_restart_and_a_restore_change_no_object(version: str, tmp_path: Path) -> None:
    async def read_and_rewrite(client: kube.Client) -> list[Any]:
        found = [await client.get(each) for each in made]
        assert [await client.update(each) for each in found] == found
        return found

    async with Cluster(kubernetes_version=version, data_dir=tmp_path, **BARE) as cluster:
        made = await create_one_of_each_kind(cluster.client)
        assert len(made) > 45
        await cluster.settled()
        stored = await read_and_rewrite(cluster.client)
        snapshot = await cluster.snapshot()
    for source in ({"data_dir": tmp_path}, {"snapshot": snapshot}):
        async with Cluster(**source, **BARE) as cluster:
            assert await read_and_rewrite(cluster.client) == stored


@pytest.mark.long
async def test_a_data_directory_is_only_upgraded(tmp_path: Path) -> None:
    for wanted, runs in (("1.34", "1.34"), (None, "1.34"), ("1.37", "1.37"), (None, "1.37")):
        async with Cluster(data_dir=tmp_path / "a", kubernetes_version=wanted, **BARE) as cluster:
            assert cluster.kubernetes_version == runs
    async with Cluster(data_dir=tmp_path / "b", **BARE):  # like those of earlier releases, it has no record
        pass
    for name in "ab":
        with pytest.raises(ConfigurationError, match=r"from Kubernetes 1\.37"):
            await Cluster(data_dir=tmp_path / name, kubernetes_version="1.36", **BARE).start()


@pytest.mark.long
@pytest.mark.parametrize("version", KUBERNETES_VERSIONS[:-1])
async def test_the_components_settle_although_their_fields_are_dropped(version: str) -> None:
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [CONTAINER]}}
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template}
    async with Cluster(kubernetes_version=version) as cluster:
        for kind in ("Deployment", "StatefulSet", "DaemonSet"):
            await cluster.client.create(
                {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec}
            )
        await cluster.settled(timeout=120)
        await cluster.advance("2m")
        await cluster.settled(timeout=120)
        assert [each.status.phase for each in await cluster.client.list("pods")] == ["Running"] * 3
