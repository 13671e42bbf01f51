"""Warnings for Nodes, RuntimeClasses, ResourceQuotas, ResourceSlices, Secrets and ServiceAccounts."""

from collections.abc import Mapping
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.types.node_v1 import RuntimeClass
from kube.api.types.resource_v1 import ResourceSlice
from kube.api.validation_base.field import Field
from kube.api.warnings.addresses import warn_about_cidr
from kube.api.warnings.common import DEPRECATED
from kube.api.warnings.key_pair import key_pair_error
from kube.api.warnings.kinds import KindWarningChecks, build_warning_checks, use_check_on_create_and_update
from kube.apimachinery.gofmt import quote
from kube.apimachinery.quantity import compare_quantities

_MOUNTABLE_SECRETS_ANNOTATION: Final = "kubernetes.io/enforce-mountable-secrets"


def _warn_about_node(obj: v1.Node, field: Field) -> None:
    spec = field.child("spec")
    if obj.spec.config_source is not None:
        spec.child("configSource").warn("the feature is removed")
    if obj.spec.external_id:
        spec.child("externalID").warn("this field is deprecated, and is unused by Kubernetes")
    for at, cidr in spec.child("podCIDRs").iter_items(obj.spec.pod_cidrs):
        warn_about_cidr(cidr, at)


def _warn_about_quota(obj: v1.ResourceQuota, field: Field) -> None:
    """Warns if a ResourceQuota sets ``limits.X`` lower than ``requests.X``."""
    hard = obj.spec.hard
    for name in ("cpu", "memory", "storage", "ephemeral-storage"):
        request, limit = f"requests.{name}", f"limits.{name}"
        if request not in hard and name in ("cpu", "memory"):
            request = name
        if request in hard and limit in hard and compare_quantities(hard[request], hard[limit]) > 0:
            text = f"ResourceQuota {request} ({hard[request]}) should be less than {limit} ({hard[limit]})"
            field.warn(text, with_path=False)


def _warn_about_secret(obj: v1.Secret, field: Field) -> None:
    if obj.type == "kubernetes.io/tls":
        complaint = key_pair_error(obj.data.get("tls.crt", b""), obj.data.get("tls.key", b""))
        if complaint:
            field.warn(complaint, with_path=False)


def _warn_about_service_account(new: v1.ServiceAccount, field: Field) -> None:
    if _MOUNTABLE_SECRETS_ANNOTATION in new.metadata.annotations:
        at = field.child("metadata", "annotations").key(_MOUNTABLE_SECRETS_ANNOTATION)
        at.warn("deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets")


def _warn_on_service_account_update(new: v1.ServiceAccount, old: v1.ServiceAccount, field: Field) -> None:
    if _MOUNTABLE_SECRETS_ANNOTATION not in old.metadata.annotations:
        _warn_about_service_account(new, field)


def _warn_about_runtime_class(obj: RuntimeClass, field: Field) -> None:
    if obj.scheduling is None:
        return
    for key in obj.scheduling.node_selector:
        if key in DEPRECATED:
            field.child("scheduling", "nodeSelector").warn(DEPRECATED[key])


def _warn_about_resource_slice(obj: ResourceSlice, field: Field) -> None:
    driver = obj.spec.driver
    if driver != driver.lower():
        at = field.child("spec", "driver")
        at.warn(f"driver names should be lowercase; {quote(driver)} contains uppercase characters")


WARNINGS: Final[Mapping[type, KindWarningChecks]] = frozendict(
    {
        v1.Node: use_check_on_create_and_update(_warn_about_node),
        v1.ResourceQuota: build_warning_checks(_warn_about_quota),
        ResourceSlice: use_check_on_create_and_update(_warn_about_resource_slice),
        RuntimeClass: use_check_on_create_and_update(_warn_about_runtime_class),
        v1.Secret: use_check_on_create_and_update(_warn_about_secret),
        v1.ServiceAccount: build_warning_checks(_warn_about_service_account, _warn_on_service_account_update),
    }
)
