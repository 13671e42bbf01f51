"""Warnings for Pods."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import Pod, PodSpec
from kube.api.validation_base.field import Field, is_sound
from kube.api.warnings.addresses import odd_ip, warn_of_ip
from kube.api.warnings.kinds import Warnings, warns
from kube.api.warnings.pod_spec import are_remarkable, warn_of_pod
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.cache import once_for_equals

_NO_METADATA: Final = ObjectMeta()


def _pod(pod: Pod, field: Field) -> None:
    name = pod.metadata.name  # already validated as a DNS subdomain
    if ("." in name or len(name) > names.DNS1123_LABEL_MAX) and (complaints := names.dns1123_label(name)):
        field.child("metadata", "name").warn(
            "this is used in the Pod's hostname, which can result in surprising behavior; "
            f"a DNS label is recommended: [{' '.join(complaints)}]"
        )
    spec, annotations = pod.spec, pod.metadata.annotations
    if spec.node_name or (annotations and are_remarkable(annotations)) or not _is_sound(spec):
        warn_of_pod(spec, pod.metadata, field)


@once_for_equals
def _is_sound(spec: PodSpec) -> bool:
    """Returns whether the spec, without the metadata, causes no warnings."""
    return is_sound(warn_of_pod, spec, _NO_METADATA)


def _status(new: Pod, _: Pod, field: Field) -> None:
    """Warns about non-canonical IPs. Status updates are frequent, so a quick check comes first."""
    status = new.status
    addresses = [each.ip for each in status.pod_ips] + [each.ip for each in status.host_ips]
    if not any(map(odd_ip, addresses)):
        return
    for list_field, given in field.child("status").members(status, "pod_ips", "host_ips"):
        for at, address in list_field.each(given):
            warn_of_ip(address.ip, at.child("ip"))


WARNINGS: Final[Mapping[type, Warnings]] = {Pod: warns(_pod, status=_status)}
"""Upstream does not warn about updates of pods, which are frequent and rarely made by people."""
