"""Adjusts the objects exported from a cluster so that, once they are loaded, controllers and simulated
containers leave the pods in their exported state. This module does no I/O.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_mirror_pod, is_phase_terminal
from kube.api.types.apps_v1 import ControllerRevision, StatefulSet
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import with_metadata
from kube.controllers.framework.history import build_template_restore_patch, new_revision
from kube.controllers.statefulset.controller import REVISION_HASH
from kube.cri.simulated.annotation_values import FOREVER
from kube.cri.simulated.behaviour import PREFIX, default_behaviour, has_simulation_annotations
from kube.kubelet.node.runtime_helper import iter_statically_known_env_vars
from kube.kubelet.simulated.resumed_pods import containers_with_status
from kube.snapshots.inventory import DumpInventory
from kube.snapshots.stand_ins import with_synthetic_uid_and_timestamp

_MAX_ANNOTATION_NAME_LENGTH: Final = 63
"""The maximum length of the name part of an annotation key, after the slash."""


def annotate_pods_to_preserve_state(inventory: DumpInventory) -> None:
    _sync_statefulset_revisions(inventory)
    for pod in inventory.list_by_kind(Pod):
        annotations = pod.metadata.annotations
        if (
            is_phase_terminal(pod.status.phase)
            or is_mirror_pod(pod)
            or has_simulation_annotations(annotations)
        ):
            continue
        added = {
            PREFIX
            + (f"{key}.{name}" if 0 < len(name) < _MAX_ANNOTATION_NAME_LENGTH - len(key) else key): value
            for key, name, value in _simulation_annotations(pod)
        }
        if added:
            inventory.put(with_metadata(pod, "annotations", {**annotations, **added}))


def _sync_statefulset_revisions(inventory: DumpInventory) -> None:
    """Makes each StatefulSet's ControllerRevision match its pod template, so that the controller keeps the
    pods.
    """
    known = {
        (each.metadata.namespace, each.metadata.name): each
        for each in inventory.list_by_kind(ControllerRevision)
    }
    for owner in inventory.list_by_kind(StatefulSet):
        name = owner.status.update_revision
        if name and owner.status.observed_generation == owner.metadata.generation:
            made = new_revision(owner, build_template_restore_patch(owner), 1, REVISION_HASH)
            # The dump's revision may be missing, or may lack this API server's defaults.
            found = known.get((owner.metadata.namespace, name))
            inventory.put(
                replace(found, data=made.data)
                if found
                else with_synthetic_uid_and_timestamp(with_metadata(made, "name", name), inventory)
            )


def _simulation_annotations(pod: Pod) -> Iterator[tuple[str, str, str]]:
    """Yields (key, container name, value) for simulation annotations that reproduce each container's state in
    the dump: running, failing or not ready.
    """
    for container, type_, status in containers_with_status(pod):
        name, state = container.name, status.state
        reason = state.waiting.reason if state.waiting else ""
        ended = status.last_state.terminated if reason == "CrashLoopBackOff" else state.terminated
        if state.running:
            command, variables = (
                (*container.command, *container.args),
                tuple(iter_statically_known_env_vars(pod, container)),
            )
            default = default_behaviour(
                type_, pod.spec.restart_policy, command, variables, assume_success=True
            )
            if default.run_time < FOREVER:
                yield "run-time", name, "forever"
            if not status.ready and type_ in ("regular", "sidecar"):
                yield "readiness", name, "false"
        elif reason in ("ErrImagePull", "ImagePullBackOff"):
            yield "image-pull-failures", "", "forever"
        elif ended and (ended.exit_code or reason):
            yield "run-time", name, "0s"
            yield "exit-code", name, str(ended.exit_code % 256)
