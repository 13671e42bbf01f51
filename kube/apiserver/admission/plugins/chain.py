"""Builds the API server's admission chain, in upstream's order (pkg/kubeapiserver/options/plugins.go)."""

from collections.abc import Collection, Iterable
from typing import Any

from kube.api.resources import ResourceTable
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.admission.plugins import owner_references
from kube.apiserver.admission.plugins.certificates import (
    CertificateApproval,
    CertificateSigning,
    CertificateSubjectRestriction,
    ClusterTrustBundleAttest,
)
from kube.apiserver.admission.plugins.default_toleration_seconds import DefaultTolerationSeconds
from kube.apiserver.admission.plugins.defaults_by_class import DefaultIngressClass, DefaultStorageClass
from kube.apiserver.admission.plugins.limit_ranger import LimitRanger
from kube.apiserver.admission.plugins.lookup import Stores
from kube.apiserver.admission.plugins.namespace_lifecycle import NamespaceLifecycle
from kube.apiserver.admission.plugins.node_declared_features import NodeDeclaredFeatureValidator
from kube.apiserver.admission.plugins.node_restriction import NodeRestriction
from kube.apiserver.admission.plugins.nodes import PodTopologyLabels, TaintNodesByCondition
from kube.apiserver.admission.plugins.pod_groups import PodGroupWorkloadExists
from kube.apiserver.admission.plugins.pod_resize import PodResizeValidator
from kube.apiserver.admission.plugins.pod_security import PodSecurityAdmissionPlugin
from kube.apiserver.admission.plugins.priority import PriorityAdmissionPlugin
from kube.apiserver.admission.plugins.resource_quota import ResourceQuotaAdmission
from kube.apiserver.admission.plugins.runtime_class import RuntimeClassAdmission
from kube.apiserver.admission.plugins.service_account import ServiceAccountAdmission
from kube.apiserver.admission.plugins.storage import PersistentVolumeClaimResize, StorageObjectInUseProtection
from kube.apiserver.authorization.interface import Authorizer
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, get_time_function_for_metrics
from kube.base.metrics import Metrics


def default_chain(
    stores: Stores,
    authorizer: Authorizer,
    *,
    clock: Clock,
    chance: SeededRandom,
    metrics: Metrics | None = None,
    dynamic: Iterable[Any] = (),
    optional: Iterable[Any] = (),
    disabled: Collection[str] = (),
) -> AdmissionChain:
    """Builds the admission chain. ``stores`` comes from ``registry.table.install_all_resources``, and the
    ``dynamic`` plugins (webhooks and policies) come from ``admission.dynamic``.
    """
    plugins: tuple[Any, ...] = (
        NamespaceLifecycle(stores),
        LimitRanger(stores),
        ServiceAccountAdmission(stores, clock, chance),
        NodeRestriction(stores, authorizer),
        TaintNodesByCondition(),
        PodSecurityAdmissionPlugin(stores, metrics or Metrics()),
        PriorityAdmissionPlugin(stores),
        DefaultTolerationSeconds(),
        DefaultStorageClass(stores),
        StorageObjectInUseProtection(),
        *optional,
        PersistentVolumeClaimResize(stores),
        RuntimeClassAdmission(stores),
        CertificateApproval(authorizer),
        CertificateSigning(authorizer),
        ClusterTrustBundleAttest(authorizer),
        CertificateSubjectRestriction(),
        DefaultIngressClass(stores),
        PodTopologyLabels(stores),
        *_pod_group_plugins(stores),
        NodeDeclaredFeatureValidator(stores),
        PodResizeValidator(stores),
        *dynamic,
        ResourceQuotaAdmission(stores),
    )
    plugins = tuple(plugin for plugin in plugins if plugin.name not in disabled)
    return AdmissionChain(
        [plugin for plugin in plugins if hasattr(plugin, "admit")],
        [plugin for plugin in plugins if hasattr(plugin, "validate")],
        metrics=metrics,
        stopwatch=get_time_function_for_metrics(clock),
    )


def build_optional_admission_plugins(
    enabled: Collection[str], table: ResourceTable, authorizer: Authorizer
) -> tuple[Any, ...]:
    """Returns the enabled plugins among those that are off by default, to be passed to ``default_chain``."""
    if "OwnerReferencesPermissionEnforcement" not in enabled:
        return ()
    return (owner_references.OwnerReferencesPermissionEnforcement(table, authorizer),)


def _pod_group_plugins(stores: Stores) -> tuple[Any, ...]:
    if ("scheduling.k8s.io", "podgroups") not in stores:
        return ()
    return (PodGroupWorkloadExists(stores),)
