"""The registry of all kinds that have warnings."""

from collections.abc import Callable, Mapping
from functools import cache, partial
from importlib import import_module
from typing import Any, Final

from msgspec import Struct

from kube.api.validation_base.field import Field, collect_warnings

Texts = list[str]
Check = Callable[..., None]


class KindWarningChecks(Struct, frozen=True):
    """The functions ``create(obj)``, ``update(new, old)`` and ``status(new, old)``, which return a kind's warnings."""

    create: Callable[[Any], Texts] | None = None
    update: Callable[[Any, Any], Texts] | None = None
    status: Callable[[Any, Any], Texts] | None = None


def build_warning_checks(
    create: Check | None = None, update: Check | None = None, status: Check | None = None
) -> KindWarningChecks:
    """Builds ``KindWarningChecks`` from up to three functions: ``create(obj, field)``, ``update(new, old,
    field)`` and ``status(new, old, field)``.
    """
    return KindWarningChecks(
        *(check and partial(collect_warnings, check) for check in (create, update, status))
    )


def use_check_on_create_and_update(check: Callable[[Any, Field], None]) -> KindWarningChecks:
    """Builds ``KindWarningChecks`` that run the same check on create and on update."""
    return build_warning_checks(check, lambda new, _, field: check(new, field))


KINDS_BY_MODULE: Final[Mapping[str, tuple[str, ...]]] = frozendict(
    {
        "definitions": (
            "apiextensions_v1.CustomResourceDefinition",
            "admissionregistration_v1.MutatingAdmissionPolicy",
            "admissionregistration_v1.MutatingAdmissionPolicyBinding",
            "admissionregistration_v1.MutatingWebhookConfiguration",
            "admissionregistration_v1.ValidatingAdmissionPolicy",
            "admissionregistration_v1.ValidatingAdmissionPolicyBinding",
            "admissionregistration_v1.ValidatingWebhookConfiguration",
        ),
        "cluster": (
            "core_v1.Node",
            "core_v1.ResourceQuota",
            "core_v1.Secret",
            "core_v1.ServiceAccount",
            "node_v1.RuntimeClass",
            "resource_v1.ResourceSlice",
        ),
        "network": (
            "core_v1.Endpoints",
            "core_v1.Service",
            "discovery_v1.EndpointSlice",
            "networking_v1.Ingress",
            "networking_v1.NetworkPolicy",
        ),
        "pods": ("core_v1.Pod",),
        "storage": (
            "core_v1.PersistentVolume",
            "core_v1.PersistentVolumeClaim",
            "storage_v1.CSIDriver",
            "storage_v1.CSIStorageCapacity",
            "storage_v1.StorageClass",
        ),
        "workloads": (
            "apps_v1.DaemonSet",
            "apps_v1.Deployment",
            "apps_v1.ReplicaSet",
            "apps_v1.StatefulSet",
            "batch_v1.CronJob",
            "batch_v1.Job",
            "core_v1.PodTemplate",
            "core_v1.ReplicationController",
        ),
    }
)
"""Maps each module of this package to the kinds that it handles."""

_MODULE_BY_KIND: Final = frozendict(
    {kind: module for module, kinds in KINDS_BY_MODULE.items() for kind in kinds}
)
_NO_WARNING_CHECKS: Final = KindWarningChecks()


@cache
def get_warning_checks_for_kind(cls: type) -> KindWarningChecks:
    """Returns the ``KindWarningChecks`` of a kind, importing its module on first use."""
    module = _MODULE_BY_KIND.get(f"{cls.__module__.rpartition('.')[2]}.{cls.__name__}")
    if module is None:
        return _NO_WARNING_CHECKS
    found: KindWarningChecks = import_module(f"kube.api.warnings.{module}").WARNINGS[cls]
    return found
