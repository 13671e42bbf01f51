"""The registry of controllers by their Kubernetes names. Each module is imported when its controller is first
created.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib import import_module
from typing import Any, Final

from msgspec import Struct

from kube.api.types.core_v1 import ServiceAccount
from kube.base.wire.certificate_request import CertificateRequest
from kube.controllers.framework.interface import Environment, ManagedController
from kube.controllers.names import SERVICE_ACCOUNTS, TRUST_BUNDLE_PUBLISHER
lazy from kube.client.skipped_renewals import SkippedRenewals
lazy from kube.controllers.kwok.controller import SimulatedMachines

NewController = Callable[[Environment], ManagedController]


_CONTROLLERS: Final = frozendict(
    {
        "daemonset": ("daemonset.controller", "DaemonSetController"),
        "job": ("job.controller", "JobController"),
        "deployment": ("deployment.controller", "DeploymentController"),
        "statefulset": ("statefulset.controller", "StatefulSetController"),
        "replicaset": ("replicaset.controller", "ReplicaSetController"),
        "replicationcontroller": ("replicaset.controller", "replication_controller"),
        "serviceaccount": ("serviceaccount", "ServiceAccountController"),
        "csrapproving": ("certificates.approver", "CSRApprovingController"),
        "kubelet-serving-approver": ("certificates.serving_approver", "KubeletServingApprover"),
        "csrsigning": ("certificates.signer", "CSRSigningController"),
        "csrcleaner": ("certificates.cleaner", "CSRCleanerController"),
        "podcertificaterequest-cleaner": ("certificates.cleaner", "PodCertificateRequestCleaner"),
        TRUST_BUNDLE_PUBLISHER: ("certificates.trust_bundle_publisher", "TrustBundlePublisher"),
        "clusterrole-aggregation": ("clusterrole_aggregation", "ClusterRoleAggregationController"),
        "serviceaccount-token": ("serviceaccount_token", "ServiceAccountTokenController"),
        "legacy-serviceaccount-token-cleaner": (
            "legacy_serviceaccount_token_cleaner",
            "LegacyServiceAccountTokenCleaner",
        ),
        "bootstrapsigner": ("bootstrap_tokens", "BootstrapSigner"),
        "tokencleaner": ("bootstrap_tokens", "TokenCleaner"),
        "namespace": ("namespace", "NamespaceController"),
        "nodeipam": ("nodeipam", "NodeIpamController"),
        "endpointslice": ("endpointslice.controller", "EndpointSliceController"),
        "endpoint": ("endpoints", "EndpointController"),
        "endpointslicemirroring": ("endpointslicemirroring", "EndpointSliceMirroringController"),
        "garbagecollector": ("garbagecollector.controller", "GarbageCollector"),
        "nodelifecycle": ("nodelifecycle.controller", "NodeLifecycleController"),
        "taint-eviction": ("tainteviction", "TaintEvictionController"),
        "podgc": ("podgc", "PodGarbageCollector"),
        "root-ca-certificate-publisher": ("root_ca_certificate_publisher", "RootCACertificatePublisher"),
        "ttl-after-finished": ("ttlafterfinished", "TTLAfterFinishedController"),
        "cronjob": ("cronjob.controller", "CronJobController"),
        "horizontalpodautoscaling": ("podautoscaler.controller", "HorizontalPodAutoscalerController"),
        "resourcequota": ("resourcequota", "ResourceQuotaController"),
        "disruption": ("disruption.controller", "DisruptionController"),
        "persistentvolume-binder": ("volume.persistentvolume", "PersistentVolumeController"),
        "attachdetach": ("volume.attachdetach", "AttachDetachController"),
        "persistentvolume-expander": ("volume.expander", "ExpandController"),
        "pvc-protection": ("volume.protection", "ClaimProtection"),
        "pv-protection": ("volume.protection", "VolumeProtection"),
        "volumeattributesclass-protection": ("volume.protection", "AttributesClassProtection"),
        "ephemeral-volume": ("volume.ephemeral", "EphemeralVolumeController"),
        "validatingadmissionpolicy-status": (
            "validatingadmissionpolicystatus",
            "ValidatingAdmissionPolicyStatusController",
        ),
        "service-cidr": ("servicecidrs", "ServiceCIDRController"),
        "ttl": ("ttl", "TTLController"),
        "device-taint-eviction": ("device_taints.controller", "DeviceTaintEvictionController"),
        "resourceclaim": ("resourceclaim", "ResourceClaimController"),
        "podgroup-protection": ("podgroup_protection", "PodGroupProtection"),
        "podgroup-claims": ("podgroup_claims", "PodGroupClaims"),
        "kwok": ("kwok.controller", "KwokController"),
        "svm": ("storageversionmigrator", "StorageVersionMigratorController"),
        "local-path-provisioner": ("volume.local_path_provisioner", "LocalPathProvisioner"),
    }
)
"""The module and the class or factory of each controller, in start order."""


class ControllerSettings(Struct, frozen=True, kw_only=True):
    """The kube-controller-manager flags that controllers read. Periods are in seconds.

    - ``root_ca`` is the PEM bundle that in-cluster clients trust.
    - ``cluster_cidr`` is an IPv4 CIDR, optionally followed by a comma and an IPv6 CIDR. If it is empty,
      10.244.0.0/16 is used first, and then the rest of 10.128.0.0/9.
    - ``node_mask`` is the prefix length of each node's subnet.
    """

    root_ca: str
    cluster_cidr: str = ""
    node_mask: int = 24
    node_monitor_period: float = 5.0
    node_monitor_grace_period: float = 50.0
    steady_nodes: frozenset[str] = frozenset()
    """The simulated nodes that send no heartbeats and are not monitored. Upstream has no equivalent setting."""
    skipped_renewals: "SkippedRenewals | None" = None  # noqa: UP037  # keeps the import lazy
    node_eviction_rate: float = 0.1
    """The eviction rate in nodes per second, per zone."""
    namespace_deletion_delay: float = 5.0
    """The seconds that the namespace controller waits before it deletes the content of a terminating
    namespace. kube-controller-manager has no flag for this.
    """
    sign_token: Callable[[ServiceAccount, str], str] | None = None
    """Signs a token, given a ServiceAccount and a Secret name. It replaces upstream's
    ``--service-account-private-key-file``.
    """
    machines: "SimulatedMachines | None" = None  # noqa: UP037  # keeps the import lazy
    """Runs simulated kubelets for the nodes that have the ``kwok.x-k8s.io/node`` annotation."""
    sign_certificate: Callable[[CertificateRequest, Sequence[str], int, float], bytes] | None = None
    """Signs CSRs (see ``certificates.signer.Sign``). It replaces upstream's ``--cluster-signing-cert-file``
    and ``--cluster-signing-key-file``.
    """


def _build_node_lifecycle_config(module: Any, settings: ControllerSettings) -> Any:
    return module.NodeLifecycleConfig(
        monitor_period=settings.node_monitor_period,
        monitor_grace_period=settings.node_monitor_grace_period,
        startup_grace_period=max(60.0, settings.node_monitor_grace_period),
        rates=module.EvictionRates(normal=settings.node_eviction_rate),
        steady_nodes=settings.steady_nodes,
        skipped_renewals=settings.skipped_renewals,
    )


_CONFIG_BUILDERS: Final[Mapping[str, Callable[[Any, ControllerSettings], Any]]] = frozendict(
    {
        "root-ca-certificate-publisher": lambda _, settings: settings.root_ca,
        TRUST_BUNDLE_PUBLISHER: lambda _, settings: settings.root_ca,
        "namespace": lambda _, settings: settings.namespace_deletion_delay,
        "csrsigning": lambda _, settings: settings.sign_certificate,
        "serviceaccount-token": lambda module, settings: module.TokenSource(
            settings.sign_token, settings.root_ca
        ),
        "nodeipam": lambda _, settings: tuple(
            zip(settings.cluster_cidr.split(","), (settings.node_mask, 64), strict=False)
        ),
        "nodelifecycle": _build_node_lifecycle_config,
        "kwok": lambda _, settings: settings.machines,
    }
)
"""Maps each configurable controller to a function that builds its configuration. The function takes the
controller's module and the settings.
"""


def _create_controller(
    name: str, settings: ControllerSettings | None, environment: Environment
) -> ManagedController:
    path, maker = _CONTROLLERS[name]
    module = import_module(f"kube.controllers.{path}")
    arguments = []
    if settings is not None and name in _CONFIG_BUILDERS:
        arguments.append(_CONFIG_BUILDERS[name](module, settings))
    controller: ManagedController = getattr(module, maker)(environment, *arguments)
    return controller


def is_built_in(name: str) -> bool:
    return name in _CONTROLLERS or name in SERVICE_ACCOUNTS


def controller_factories(settings: ControllerSettings) -> dict[str, NewController]:
    return {name: partial(_create_controller, name, settings) for name in _CONTROLLERS}


INITIALIZERS: Final[Mapping[str, NewController]] = frozendict(
    {
        name: partial(_create_controller, name, None)
        for name in _CONTROLLERS
        if name != "root-ca-certificate-publisher"
    }
)
"""Factories for the controllers that work without settings, using the Kubernetes defaults."""
