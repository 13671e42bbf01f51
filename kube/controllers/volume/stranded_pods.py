"""Explains why a pod stays Pending after the Node that has its volume's files was deleted."""

from collections.abc import Iterable
from typing import Final

from kube.api.helpers.node_affinity import matches_selector
from kube.api.helpers.volume_files import (
    FILES_MISSING,
    describe_missing_files,
    get_files_location,
    list_volume_nodes,
)
from kube.api.helpers.volumes import pod_pvc_keys
from kube.api.types.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.client.events import WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import Environment
from kube.controllers.volume.pods import find_pods_using_claim

_REPEAT_SECONDS: Final = 1800.0
"""An Event expires after an hour."""


class StrandedPodReporter:
    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._claims = environment.listers.lister(PersistentVolumeClaim)
        self._volumes = environment.listers.lister(PersistentVolume)
        self._pods = environment.listers.lister(Pod)
        self._nodes = environment.listers.lister(Node)

    def queue_keys_for_new_pod(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        if old is not None or new is None:
            return ()
        return _select_keys_with_files(filter(None, map(self._claims.get_by_key, pod_pvc_keys(new))))

    def queue_keys_for_deleted_node(self, _old: Node | None, new: Node | None) -> Iterable[str]:
        return _select_keys_with_files(self._claims) if new is None else ()

    def report_pods(self, claim: PersistentVolumeClaim) -> None:
        volume = self._volumes.get("", claim.spec.volume_name)
        if volume is None or not get_files_location(claim) or claim.metadata.deletion_timestamp is not None:
            return
        affinity = volume.spec.node_affinity
        if affinity is None or affinity.required is None:
            return
        if any(matches_selector(affinity.required, each) for each in self._nodes):
            return
        remedy = f"start {min(list_volume_nodes(volume), default='their node')} again with its data directory"
        for pod in find_pods_using_claim(claim, self._pods):
            message = describe_missing_files(claim, pod.metadata.name, remedy)
            self._environment.recorder.event(pod, WARNING, FILES_MISSING, message)
            self._environment.enqueue_after(meta_namespace_key(claim), _REPEAT_SECONDS)


def _select_keys_with_files(claims: Iterable[PersistentVolumeClaim]) -> list[str]:
    return [meta_namespace_key(each) for each in claims if get_files_location(each)]
