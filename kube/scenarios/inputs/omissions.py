"""Lists the parts of a scenario that the simulation does not model. Does no I/O."""

from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.helpers.volumes import NO_PROVISIONER
from kube.api.types.admissionregistration_v1 import (
    MutatingWebhookConfiguration,
    ValidatingWebhookConfiguration,
)
from kube.api.types.apiregistration_v1 import APIService
from kube.api.types.core_v1 import PodSpec
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.meta.accessor import controller_of
from kube.controllers.volume.local_path_provisioner import PROVISIONERS
from kube.scenarios.inputs.manifests import get_workload_pod_spec
from kube.scenarios.names import format_name_list, object_reference

KWOK: Final = "kwok.x-k8s.io/"
_NODE_AUTOSCALERS: Final = ("cluster-autoscaler", "karpenter")


def calls_external_server(obj: Any) -> bool:
    """Returns whether the object makes the API server call an external server, which is impossible in virtual time."""
    is_webhook = isinstance(obj, MutatingWebhookConfiguration | ValidatingWebhookConfiguration)
    return is_webhook or (isinstance(obj, APIService) and obj.spec.service is not None)


def format_note_listing_names(sentence: str, names: Sequence[str]) -> tuple[str, ...]:
    """Returns a one-element tuple with the sentence followed by the names, or an empty tuple if there are no names."""
    return (f"{sentence}: {format_name_list(list(dict.fromkeys(names)))}",) if names else ()


def describe_unsimulated_features(
    objects: Sequence[Any], schedulers: Collection[str] | None, *, has_drivers: bool
) -> Iterator[str]:
    """Yields notes on what is not simulated. ``schedulers`` names the running schedulers, or is None if they
    are unknown.
    """
    specs: dict[str, PodSpec] = {
        object_reference(obj): spec
        for obj in objects
        if (spec := get_workload_pod_spec(obj)) and controller_of(obj.metadata) is None
    }
    yield from format_note_listing_names(
        "No operator runs, so nothing acts on the objects of these kinds",
        [
            obj.kind
            for obj in objects
            if isinstance(obj, CustomObject) and not obj.api_version.startswith(KWOK)
        ],
    )
    for absent in sorted({spec.scheduler_name for spec in specs.values()} - {"", *(schedulers or ())}):
        if schedulers is not None:
            yield from format_note_listing_names(
                f"The scheduler {absent} does not run, so no node is found for new pods of",
                [name for name, spec in specs.items() if spec.scheduler_name == absent],
            )
    yield from format_note_listing_names(
        "Nothing opens the readiness gates or scheduling gates of new pods of",
        [name for name, spec in specs.items() if spec.readiness_gates or spec.scheduling_gates],
    )
    yield from format_note_listing_names(
        "New volumes take no time and never run out in these StorageClasses"
        if has_drivers
        else "No driver provisions volumes for these StorageClasses",
        [
            obj.metadata.name
            for obj in objects
            if isinstance(obj, StorageClass) and obj.provisioner not in (*PROVISIONERS, NO_PROVISIONER)
        ],
    )
    yield from format_note_listing_names(
        "Only the scenario's node groups with min and max are scaled, because these autoscalers do not run",
        [
            name
            for name, spec in specs.items()
            if any(program in each.image for each in spec.containers for program in _NODE_AUTOSCALERS)
        ],
    )
