"""What a yes about a dump assumes, and the evidence in the dump that contradicts it. Does no I/O."""

import re
from collections.abc import Container, Iterator, Sequence
from typing import Final

from kube.api.types.apps_v1 import ReplicaSet
from kube.api.types.core_v1 import Pod
from kube.scenarios.admission import SkippedAdmission
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.ledger import Omission
from kube.scenarios.names import format_name_list, format_reference, object_reference
from kube.snapshots.stand_ins import build_pod_dependency_stubs, is_built_in

ASSUMED_KINDS: Final = frozenset(("ConfigMap", "Secret", "ServiceAccount"))
"""Only the existence of these objects decides whether a pod starts."""
_NOT_FOUND: Final = re.compile(r'(secret|configmap) "([^"]+)" not found')


def list_assumptions(
    known: Container[str], admission: SkippedAdmission, pods: Sequence[Pod]
) -> Iterator[str]:
    """Yields clauses that continue "It assumes that". ``known`` names the objects that really exist."""
    yield "the images of new pods can be pulled, and their applications start"
    if unknown := sorted({name for pod in pods for name in _iter_dependencies(pod) if name not in known}):
        yield f"these exist, with the keys that pods use: {format_name_list(unknown)}"
    if webhooks := admission.list_webhooks(pods):
        yield f"these keep answering, and treat new pods like the existing ones: {format_name_list(webhooks)}"
    if admission.may_lack_hooks:
        yield "no webhook or admission policy that the dump lacks refuses a request"


def _iter_dependencies(pod: Pod) -> Iterator[str]:
    for stub in build_pod_dependency_stubs(pod.metadata.namespace, pod.spec):
        if stub.kind in ASSUMED_KINDS and not is_built_in(stub):
            yield object_reference(stub)
    for each in pod.spec.image_pull_secrets:
        yield format_reference(pod.metadata.namespace, "Secret", each.name)


class Contradictions:
    """The statuses in a dump which show that the real cluster can't create some pods."""

    def __init__(self, origin: SourceCluster) -> None:
        self._missing = {
            format_reference(pod.metadata.namespace, found[1], found[2])
            for pod in origin.objects_of_kind(Pod)
            for each in (*pod.status.init_container_statuses, *pod.status.container_statuses)
            if each.state.waiting and (found := _NOT_FOUND.search(each.state.waiting.message))
        }
        self._unavailable_images = {
            each.image
            for pod in origin.objects_of_kind(Pod)
            for each in (*pod.status.init_container_statuses, *pod.status.container_statuses)
            if each.state.waiting and each.state.waiting.reason in ("ErrImagePull", "ImagePullBackOff")
        }
        self._refusals = {
            owner.metadata.uid: each.message
            for owner in origin.objects_of_kind(ReplicaSet)
            for each in owner.status.conditions
            if each.reason == "FailedCreate" and ("webhook" in each.message or "Policy" in each.message)
        }

    def check_pod(self, pod: Pod) -> Iterator[Omission]:
        if self._missing:
            for stub in build_pod_dependency_stubs(pod.metadata.namespace, pod.spec):
                if (name := object_reference(stub)) in self._missing:
                    yield Omission("absent-object", f"a pod reports that {name} does not exist")
        for each in (*pod.spec.init_containers, *pod.spec.containers):
            if each.image in self._unavailable_images:
                yield Omission("absent-object", f"a pod reports that the image {each.image} can't be pulled")
        for owner in pod.metadata.owner_references:
            if owner.uid in self._refusals:
                yield Omission("admission", self._refusals[owner.uid])
