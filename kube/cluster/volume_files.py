"""Compares the stored PersistentVolumes with their directories, which a backup of the store does not contain."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from kube.api.helpers.node_affinity import matches_selector
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.helpers.volume_files import UNKNOWN, get_files_location, list_volume_nodes
from kube.api.types.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.apimachinery.errors import NotFoundError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.logging import USER, get_logger
from kube.client.typed import TypedClient
from kube.cluster.config import RUNTIMES, ClusterConfig
from kube.cri.programs.directories import VOLUMES_DIR_NAME
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.kubelet.config import KubeletConfig
from kube.kubelet.volumes.missing_files import record_files_location
from kube.kubelet.volumes.provisioned import program_directory_name
from kube.store.errors import StoreError
from kube.store.kv import Store, prefix_end

_USED_PREFIX: Final = b"/kube-actors/used-volumes/"
"""Has a key for each directory that was created. A volume that only simulated pods mount has no files to lose."""


async def record_volume_use(store: Store, directory_name: str) -> None:
    with suppress(StoreError):  # the next start finds the directory, and records it
        await store.put(_USED_PREFIX + directory_name.encode(), b"")


async def forget_volume_use(store: Store, directory_name: str) -> None:
    with suppress(StoreError):  # the next start removes the record
        await store.delete_range(_USED_PREFIX + directory_name.encode())


async def check_volume_files(
    config: ClusterConfig,
    store: Store,
    volumes: Iterable[PersistentVolume],
    pods: Iterable[Pod],
    own_nodes: Sequence[Node] | None,
) -> list[PersistentVolume]:
    """Returns the volumes whose files are missing. Warns of those, and of files that no pod can use.

    ``own_nodes`` is given if other control planes may have volumes too.
    """
    folder = None if config.nodes_dir is None else config.nodes_dir / VOLUMES_DIR_NAME
    present = set() if folder is None else {each.name for each in folder.glob("*-*")}
    records = await store.range(_USED_PREFIX, prefix_end(_USED_PREFIX))
    recorded = {each.key.removeprefix(_USED_PREFIX).decode() for each in records.kvs}
    mounted = {(pod.metadata.namespace, name) for pod in pods for name in _iter_used_claims(pod)}
    expected = set()
    missing = []
    for volume in volumes:
        name = program_directory_name(volume)
        expected.add(name)
        if own_nodes is not None and not _is_tied_to(volume, own_nodes):
            if name in present and (nodes := list_volume_nodes(volume)):
                get_logger(USER).warning(
                    f"the files of the PersistentVolume {volume.metadata.name} are here, but its node "
                    f"{min(nodes)} is not: add a node of that name, or move the files to the machine that runs it",
                    folder=str(folder),
                )
            continue
        reference = volume.spec.claim_ref
        claim = () if reference is None else (reference.namespace, reference.name)
        if name not in present and (name in recorded or claim in mounted):
            missing.append(volume)
            remedy = "use data_dir to keep them" if folder is None else f"restore {folder / name}"
            get_logger(USER).warning(
                f"the files of the PersistentVolume {volume.metadata.name} are missing: {remedy}",
                claim="/".join(claim),
            )
    # Real nodes report these directories themselves.
    if (orphans := present - expected) and config.runtimes() == {RUNTIMES[0]}:
        get_logger(USER).warning(
            "data without a PersistentVolume is kept; remove it if it is no longer needed",
            folder=str(folder),
            names=" ".join(sorted(orphans)),
        )
    for name in sorted((present & expected) - recorded):
        await record_volume_use(store, name)
    for name in sorted(recorded - expected):
        await store.delete_range(_USED_PREFIX + name.encode())
    return missing


async def record_missing_files(client: TypedClient, volumes: Iterable[PersistentVolume]) -> None:
    """Tells kubelets that these volumes have had files, which releases up to 0.8.0 did not record in PVCs."""
    for reference in filter(None, (each.spec.claim_ref for each in volumes)):
        with suppress(NotFoundError):
            claim = await client.get(PersistentVolumeClaim, reference.name, namespace=reference.namespace)
            if claim.metadata.uid == reference.uid and not get_files_location(claim):
                await record_files_location(client, claim, UNKNOWN)


def list_own_nodes(configs: Iterable[KubeletConfig], stored: Iterable[Node]) -> list[Node]:
    """Includes the Nodes that were deleted, because their kubelets will register them again."""
    by_name = {each.metadata.name: each for each in stored}
    own = []
    for config in configs:
        metadata = ObjectMeta(
            name=config.node_name, labels={HOSTNAME_LABEL: config.node_name, **config.labels}
        )
        own.append(by_name.get(config.node_name) or Node(metadata=metadata))
    return own


def _is_tied_to(volume: PersistentVolume, nodes: Iterable[Node]) -> bool:
    affinity = volume.spec.node_affinity
    if affinity is None or affinity.required is None:
        return False
    return any(matches_selector(affinity.required, each) for each in nodes)


def _iter_used_claims(pod: Pod) -> Iterator[str]:
    """Yields the PVCs that the pod's programs have mounted. A store of release 0.7.0 has no other record."""
    started = {each.name for each in pod.status.container_statuses if PROGRAM_ID_PREFIX in each.container_id}
    mounts = {
        mount.name for each in pod.spec.containers if each.name in started for mount in each.volume_mounts
    }
    for volume in pod.spec.volumes:
        if volume.name in mounts and volume.persistent_volume_claim is not None:
            yield volume.persistent_volume_claim.claim_name
