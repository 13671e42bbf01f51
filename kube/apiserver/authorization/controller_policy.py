"""The rules of the roles `system:controller:NAME`, each of which is bound to a controller's service account.

The rules match upstream's controller policy in the newest version with default feature gates, plus rules for this project's
additional controllers. The format is the same as in `policy`.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.authorization.policy import EVENTS, READ, build_policy_rule
from kube.apiserver.authorization.rbac import GROUP

_WORKLOAD_PODS: Final = build_policy_rule("list watch create delete patch", "core", "pods")


def _rules_for_controller_own_resource(
    groups: str, resource: str, verbs: str = f"{READ} update"
) -> tuple[PolicyRule, ...]:
    """Returns the rules a controller needs for its own resource, including the status and finalizers subresources."""
    return (
        build_policy_rule(verbs, groups, resource),
        build_policy_rule("update", groups, f"{resource}/status"),
        build_policy_rule("update", groups, f"{resource}/finalizers"),
    )


_SIGNERS: Final = (
    "kubernetes.io/legacy-unknown kubernetes.io/kube-apiserver-client"
    " kubernetes.io/kube-apiserver-client-kubelet kubernetes.io/kubelet-serving"
)

CONTROLLERS: Final[Mapping[str, tuple[PolicyRule, ...]]] = frozendict({
    "attachdetach-controller": (
        build_policy_rule("list watch", "core", "persistentvolumes persistentvolumeclaims"),
        build_policy_rule(READ, "core", "nodes"),
        build_policy_rule("patch update", "core", "nodes/status"),
        build_policy_rule("list watch", "core", "pods"),
        EVENTS,
        build_policy_rule(f"{READ} create delete", "storage.k8s.io", "volumeattachments"),
        build_policy_rule(READ, "storage.k8s.io", "csidrivers"),
        build_policy_rule(READ, "storage.k8s.io", "csinodes"),
    ),
    "clusterrole-aggregation-controller": (
        build_policy_rule(f"escalate {READ} update patch", GROUP, "clusterroles"),
    ),
    "cronjob-controller": (
        build_policy_rule(f"{READ} update", "batch", "cronjobs"),
        build_policy_rule(f"{READ} create update delete patch", "batch", "jobs"),
        build_policy_rule("update", "batch", "cronjobs/status"),
        build_policy_rule("update", "batch", "cronjobs/finalizers"),
        build_policy_rule("list watch delete", "core", "pods"),
        EVENTS,
    ),
    "daemon-set-controller": (
        *_rules_for_controller_own_resource("extensions apps", "daemonsets", READ),
        build_policy_rule("list watch", "core", "nodes"),
        _WORKLOAD_PODS,
        build_policy_rule("create", "core", "pods/binding"),
        build_policy_rule(f"{READ} create delete update patch", "apps", "controllerrevisions"),
        EVENTS,
    ),
    "deployment-controller": (
        *_rules_for_controller_own_resource("extensions apps", "deployments"),
        build_policy_rule(f"{READ} create update patch delete", "apps extensions", "replicasets"),
        build_policy_rule(f"{READ} update", "core", "pods"),
        EVENTS,
    ),
    "disruption-controller": (
        build_policy_rule(READ, "extensions apps", "deployments"),
        build_policy_rule(READ, "apps extensions", "replicasets"),
        build_policy_rule(READ, "core", "replicationcontrollers"),
        build_policy_rule(READ, "policy", "poddisruptionbudgets"),
        build_policy_rule(READ, "apps", "statefulsets"),
        build_policy_rule("update", "policy", "poddisruptionbudgets/status"),
        build_policy_rule("patch update", "core", "pods/status"),
        build_policy_rule("get", "*", "*/scale"),
        EVENTS,
    ),
    "endpoint-controller": (
        build_policy_rule(READ, "core", "services pods"),
        build_policy_rule(f"{READ} create update delete", "core", "endpoints"),
        build_policy_rule("create", "core", "endpoints/restricted"),
        EVENTS,
    ),
    "endpointslice-controller": (
        build_policy_rule(READ, "core", "services pods nodes"),
        build_policy_rule("update", "core", "services/finalizers"),
        build_policy_rule(f"{READ} create update delete", "discovery.k8s.io", "endpointslices"),
        EVENTS,
    ),
    "endpointslicemirroring-controller": (
        build_policy_rule(READ, "core", "services endpoints"),
        build_policy_rule("update", "core", "services/finalizers"),
        build_policy_rule("update", "core", "endpoints/finalizers"),
        build_policy_rule(f"{READ} create update delete", "discovery.k8s.io", "endpointslices"),
        EVENTS,
    ),
    "expand-controller": (
        build_policy_rule(f"{READ} update patch", "core", "persistentvolumes"),
        build_policy_rule("update patch", "core", "persistentvolumeclaims/status"),
        build_policy_rule(READ, "core", "persistentvolumeclaims"),
        EVENTS,
    ),
    "ephemeral-volume-controller": (
        build_policy_rule(READ, "core", "pods"),
        build_policy_rule("update", "core", "pods/finalizers"),
        build_policy_rule(f"{READ} create", "core", "persistentvolumeclaims"),
        EVENTS,
    ),
    "resource-claim-controller": (
        build_policy_rule(READ, "core", "pods"),
        build_policy_rule("update", "core", "pods/finalizers"),
        build_policy_rule(f"{READ} create delete", "resource.k8s.io", "resourceclaims"),
        build_policy_rule("update patch", "resource.k8s.io", "resourceclaims resourceclaims/status"),
        build_policy_rule("update patch", "core", "pods/status"),
        EVENTS,
        build_policy_rule("update patch", "resource.k8s.io", "resourceclaims/binding"),
    ),
    "device-taint-eviction-controller": (
        build_policy_rule(f"{READ} delete", "core", "pods"),
        build_policy_rule("update patch", "core", "pods/status"),
        build_policy_rule(READ, "resource.k8s.io", "resourceclaims"),
        build_policy_rule(READ, "resource.k8s.io", "resourceslices"),
        build_policy_rule(READ, "resource.k8s.io", "deviceclasses"),
        EVENTS,
        build_policy_rule("update patch", "resource.k8s.io", "devicetaintrules/status"),
        build_policy_rule(READ, "resource.k8s.io", "devicetaintrules"),
    ),
    "generic-garbage-collector": (
        build_policy_rule(f"{READ} patch update delete", "*", "*"),
        EVENTS,
    ),
    "horizontal-pod-autoscaler": (
        build_policy_rule(READ, "autoscaling", "horizontalpodautoscalers"),
        build_policy_rule("update", "autoscaling", "horizontalpodautoscalers/status"),
        build_policy_rule("get update", "*", "*/scale"),
        build_policy_rule("list watch", "core", "pods"),
        build_policy_rule("list watch", "metrics.k8s.io", "pods"),
        build_policy_rule(READ, "custom.metrics.k8s.io", "*"),
        build_policy_rule(READ, "external.metrics.k8s.io", "*"),
        EVENTS,
    ),
    "job-controller": (
        *_rules_for_controller_own_resource("batch", "jobs", f"{READ} update patch"),
        _WORKLOAD_PODS,
        EVENTS,
    ),
    "namespace-controller": (
        build_policy_rule(f"{READ} delete", "core", "namespaces"),
        build_policy_rule("update", "core", "namespaces/finalize namespaces/status"),
        build_policy_rule(f"{READ} delete deletecollection", "*", "*"),
    ),
    "node-controller": (
        build_policy_rule(f"{READ} update delete patch", "core", "nodes"),
        build_policy_rule("patch update", "core", "nodes/status"),
        build_policy_rule("patch update", "core", "pods/status"),
        build_policy_rule(f"{READ} delete", "core", "pods"),
        build_policy_rule(READ, "coordination.k8s.io", "leases"),
        EVENTS,
    ),
    "persistent-volume-binder": (
        build_policy_rule(f"{READ} update create delete", "core", "persistentvolumes"),
        build_policy_rule("update", "core", "persistentvolumes/status"),
        build_policy_rule(f"{READ} update", "core", "persistentvolumeclaims"),
        build_policy_rule("update", "core", "persistentvolumeclaims/status"),
        build_policy_rule(f"{READ} create delete", "core", "pods"),
        build_policy_rule(READ, "storage.k8s.io", "storageclasses"),
        build_policy_rule("list watch", "core", "nodes"),
        EVENTS,
        build_policy_rule("watch", "core", "events"),
    ),
    "pod-garbage-collector": (
        build_policy_rule("list watch delete", "core", "pods"),
        build_policy_rule(READ, "core", "nodes"),
        build_policy_rule("patch", "core", "pods/status"),
    ),
    "replicaset-controller": (*_rules_for_controller_own_resource("apps extensions", "replicasets"), _WORKLOAD_PODS, EVENTS),
    "replication-controller": (*_rules_for_controller_own_resource("core", "replicationcontrollers"), _WORKLOAD_PODS, EVENTS),
    "resourcequota-controller": (
        build_policy_rule("list watch", "*", "*"),
        build_policy_rule("update", "core", "resourcequotas/status"),
        EVENTS,
    ),
    "route-controller": (
        build_policy_rule("list watch", "core", "nodes"),
        build_policy_rule("patch", "core", "nodes/status"),
        EVENTS,
    ),
    "service-account-controller": (build_policy_rule("create", "core", "serviceaccounts"), EVENTS),
    "service-controller": (
        build_policy_rule(READ, "core", "services"),
        build_policy_rule("patch update", "core", "services/status"),
        build_policy_rule("list watch", "core", "nodes"),
        EVENTS,
    ),
    "service-cidrs-controller": (
        build_policy_rule(f"{READ} patch update", "networking.k8s.io", "servicecidrs"),
        build_policy_rule("patch update", "networking.k8s.io", "servicecidrs/finalizers"),
        build_policy_rule("patch update", "networking.k8s.io", "servicecidrs/status"),
        build_policy_rule(READ, "networking.k8s.io", "ipaddresses"),
        EVENTS,
    ),
    "statefulset-controller": (
        build_policy_rule("list watch", "core", "pods"),
        *_rules_for_controller_own_resource("apps", "statefulsets", READ),
        build_policy_rule("get create delete update patch", "core", "pods"),
        build_policy_rule(f"{READ} create delete update patch", "apps", "controllerrevisions"),
        build_policy_rule(f"{READ} create", "core", "persistentvolumeclaims"),
        build_policy_rule("update delete", "core", "persistentvolumeclaims"),
        build_policy_rule("update", "core", "pods/finalizers"),
        EVENTS,
    ),
    "ttl-controller": (build_policy_rule("update patch list watch", "core", "nodes"), EVENTS),
    "certificate-controller": (
        build_policy_rule(f"{READ} delete", "certificates.k8s.io", "certificatesigningrequests"),
        build_policy_rule(
            "update",
            "certificates.k8s.io",
            "certificatesigningrequests/status certificatesigningrequests/approval",
        ),
        build_policy_rule("approve", "certificates.k8s.io", "signers", "kubernetes.io/kube-apiserver-client-kubelet"),
        build_policy_rule("sign", "certificates.k8s.io", "signers", _SIGNERS),
        build_policy_rule("create", "authorization.k8s.io", "subjectaccessreviews"),
        EVENTS,
    ),
    "podcertificaterequestcleaner": (
        build_policy_rule(f"{READ} delete", "certificates.k8s.io", "podcertificaterequests"),
    ),
    "pvc-protection-controller": (
        build_policy_rule(f"{READ} update", "core", "persistentvolumeclaims"),
        build_policy_rule("update", "core", "persistentvolumeclaims/status"),
        build_policy_rule(READ, "core", "pods"),
        EVENTS,
    ),
    "pv-protection-controller": (build_policy_rule(f"{READ} update", "core", "persistentvolumes"), EVENTS),
    "volumeattributesclass-protection-controller": (
        build_policy_rule(READ, "core", "persistentvolumeclaims"),
        build_policy_rule(READ, "core", "persistentvolumes"),
        build_policy_rule(f"{READ} update", "storage.k8s.io", "volumeattributesclasses"),
        EVENTS,
    ),
    "cluster-autoscaler": (
        build_policy_rule("update delete", "core", "nodes"),
        build_policy_rule("create", "core", "pods/eviction"),
    ),
    "kwok-controller": (
        build_policy_rule(f"{READ} patch update delete", "core", "nodes nodes/status pods pods/status"),
        build_policy_rule("get create update", "coordination.k8s.io", "leases"),
        build_policy_rule(READ, "kwok.x-k8s.io", "stages"),
        EVENTS,
    ),
    "ttl-after-finished-controller": (build_policy_rule(f"{READ} delete", "batch", "jobs"), EVENTS),
    "root-ca-cert-publisher": (build_policy_rule("create update", "core", "configmaps"), EVENTS),
    "kube-apiserver-serving-clustertrustbundle-publisher": (
        build_policy_rule("attest", "certificates.k8s.io", "signers", "kubernetes.io/kube-apiserver-serving"),
        build_policy_rule("create update delete list watch", "certificates.k8s.io", "clustertrustbundles"),
        EVENTS,
    ),
    "validatingadmissionpolicy-status-controller": (
        build_policy_rule(READ, "admissionregistration.k8s.io", "validatingadmissionpolicies"),
        build_policy_rule("get patch update", "admissionregistration.k8s.io", "validatingadmissionpolicies/status"),
        EVENTS,
    ),
    "legacy-service-account-token-cleaner": (
        build_policy_rule("get", "core", "configmaps", "kube-apiserver-legacy-service-account-token-tracking"),
        build_policy_rule("patch delete", "core", "secrets"),
    ),
    "storage-version-migrator-controller": (
        build_policy_rule("list patch", "*", "*"),
        build_policy_rule("get", "apiextensions.k8s.io", "customresourcedefinitions"),
        build_policy_rule("patch", "apiextensions.k8s.io", "customresourcedefinitions/status"),
        build_policy_rule("update", "storagemigration.k8s.io", "storageversionmigrations/status"),
    ),
    "selinux-warning-controller": (
        EVENTS,
        build_policy_rule(READ, "core", "persistentvolumes"),
        build_policy_rule(READ, "core", "persistentvolumeclaims"),
        build_policy_rule(READ, "core", "pods"),
        build_policy_rule(READ, "storage.k8s.io", "csidrivers"),
    ),
    "kubelet-serving-approver": (
        build_policy_rule(READ, "certificates.k8s.io", "certificatesigningrequests"),
        build_policy_rule("update", "certificates.k8s.io", "certificatesigningrequests/approval"),
        build_policy_rule("approve", "certificates.k8s.io", "signers", "kubernetes.io/kubelet-serving"),
        build_policy_rule("create", "authorization.k8s.io", "subjectaccessreviews"),
        build_policy_rule("get", "core", "nodes"),
        EVENTS,
    ),
    "local-path-provisioner": (
        build_policy_rule(f"{READ} create update delete", "core", "persistentvolumes"),
        build_policy_rule(f"{READ} patch", "core", "persistentvolumeclaims"),
        build_policy_rule("update", "core", "persistentvolumeclaims/status"),
        build_policy_rule(READ, "core", "nodes namespaces"),
        build_policy_rule(f"{READ} create", "storage.k8s.io", "storageclasses"),
        EVENTS,
    ),
})  # fmt: skip
"""Maps each controller's name to its RBAC rules. The controller's service account in kube-system has the same name."""
