"""Warnings for Pods."""

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import Pod, PodSpec
from kube.api.validation_base.field import Field, passes_validation
from kube.api.warnings.addresses import ip_warning, warn_about_ip
from kube.api.warnings.kinds import KindWarningChecks, build_warning_checks
from kube.api.warnings.pod_spec import annotations_may_cause_warnings, warn_about_pod
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.cache import memoize_recent_calls

_NO_METADATA: Final = ObjectMeta()


def _warn_about_new_pod(pod: Pod, field: Field) -> None:
    name = pod.metadata.name
    if ("." in name or len(name) > names.DNS1123_LABEL_MAX) and (
        complaints := names.check_dns1123_label(name)
    ):
        field.child("metadata", "name").warn(
            "this is used in the Pod's hostname, which can result in surprising behavior; "
            f"a DNS label is recommended: [{' '.join(complaints)}]"
        )
    spec, annotations = pod.spec, pod.metadata.annotations
    if (
        spec.node_name
        or (annotations and annotations_may_cause_warnings(annotations))
        or not _spec_has_no_warnings(spec)
    ):
        warn_about_pod(spec, pod.metadata, field)


@memoize_recent_calls
def _spec_has_no_warnings(spec: PodSpec) -> bool:
    """Returns whether the pod spec causes no warnings. Warnings that depend on metadata are not
    considered.
    """
    return passes_validation(warn_about_pod, spec, _NO_METADATA)


def _warn_about_pod_status(new: Pod, _: Pod, field: Field) -> None:
    """Warns about non-canonical IPs. Status updates are frequent, so a quick check comes first."""
    status = new.status
    addresses = [each.ip for each in status.pod_ips] + [each.ip for each in status.host_ips]
    if not any(map(ip_warning, addresses)):
        return
    for list_field, given in field.child("status").iter_attribute_paths_and_values(
        status, "pod_ips", "host_ips"
    ):
        for at, address in list_field.iter_items(given):
            warn_about_ip(address.ip, at.child("ip"))


WARNINGS: Final[Mapping[type, KindWarningChecks]] = frozendict(
    {Pod: build_warning_checks(_warn_about_new_pod, status=_warn_about_pod_status)}
)
"""The warning checks for Pods. As upstream, spec updates are not checked, because they are frequent and
mostly come from controllers.
"""
