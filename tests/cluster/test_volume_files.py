"""A start compares the stored PersistentVolumes with their directories."""

import pytest

from kube import KubeletConfig
from kube.api.types.core_v1 import PersistentVolume
from kube.cluster.config import ClusterConfig
from kube.cluster.volume_files import check_volume_files, record_volume_use
from kube.cri.programs.directories import VOLUMES_DIR_NAME
from kube.kubelet.volumes.provisioned import program_directory_name
from tests.cluster.harness import (
    build,
    build_node,
    build_running_pod,
    create_cluster,
    on_virtual_time,
    open_virtual_store,
)
from tests.logs import list_problems

ON_NODE = {
    "required": {
        "nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n"]}]}]
    }
}


def build_volume(affinity=None):
    return build(
        PersistentVolume,
        "v",
        spec={"claimRef": {"namespace": "default", "name": "data"}, "nodeAffinity": affinity},
    )


@pytest.mark.parametrize(
    ("affinity", "own_node", "warns"),
    [(None, "", True), (ON_NODE, "n", True), (ON_NODE, "other", False), (None, "n", False), ({}, "n", False)],
)
@on_virtual_time
async def test_beside_peers_only_the_volumes_of_own_nodes_are_missed(affinity, own_node, warns, caplog):
    volume = build_volume(affinity)
    async with open_virtual_store() as store:
        await record_volume_use(store, program_directory_name(volume))
        await check_volume_files(
            ClusterConfig(), store, [volume], [], [build_node(own_node)] if own_node else None
        )
    assert ("are missing" in caplog.text) == warns


@pytest.mark.parametrize(
    ("container", "mount", "warns"),
    [("program-1", "data", True), ("1", "data", False), ("program-1", "scratch", False)],
)
@on_virtual_time
async def test_an_unrecorded_volume_is_missed_only_if_a_program_has_mounted_it(
    container, mount, warns, caplog
):
    spec = {
        "containers": [{"name": "c", "volumeMounts": [{"name": mount}]}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}, {"name": "scratch"}],
    }
    pod = build_running_pod("pod", "n", container_id=f"simulated://{container}", spec=spec)
    async with open_virtual_store() as store:
        await check_volume_files(ClusterConfig(), store, [build_volume()], [pod], None)
    assert ("are missing" in caplog.text) == warns


@pytest.mark.parametrize("runtime", ["simulated", "process"])
@on_virtual_time
async def test_files_without_a_volume_are_reported_unless_a_real_node_does_that(runtime, tmp_path, caplog):
    config, volume = ClusterConfig(data_dir=tmp_path, runtime=runtime), build_volume()
    (config.nodes_dir / VOLUMES_DIR_NAME / program_directory_name(volume)).mkdir(parents=True)
    async with open_virtual_store() as store:
        await record_volume_use(store, program_directory_name(volume))
        await check_volume_files(config, store, [volume], [], None)
        assert not list_problems(caplog.records)
        await check_volume_files(config, store, [], [], None)
    assert ("data without a PersistentVolume" in caplog.text) == (runtime == "simulated")


@on_virtual_time
async def test_a_start_misses_all_volumes_only_if_no_other_control_plane_has_nodes(caplog):
    spec = {"capacity": {"storage": "1"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/v"}}
    volumes = [
        build(PersistentVolume, "free", spec=spec),
        build(PersistentVolume, "tied", spec=spec | {"nodeAffinity": ON_NODE}),
    ]
    nodes = [KubeletConfig(node_name="n")]
    async with open_virtual_store() as store:
        async with create_cluster(store=store, nodes=nodes, manifests=volumes):
            await record_volume_use(store, program_directory_name(volumes[0]))
        async with create_cluster(store=store, nodes=nodes), create_cluster(store=store):
            assert caplog.text.count("are missing") == 2
