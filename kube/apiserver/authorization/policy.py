"""The rules of the default ClusterRoles. The `default_roles` module builds the API objects from them.

The rules match upstream's bootstrap policy in the newest version with default feature gates. The page "Using RBAC
Authorization" lists the user-facing roles. Controller roles are in `controller_policy`. Bindings and
namespaced roles are in `binding_policy`.

In a rule, the verbs, API groups and resources are each a space-separated string. The core group is written
`core`.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.authorization.rbac import GROUP

READ: Final = "get list watch"
WRITE: Final = "create update patch delete deletecollection"
READ_WRITE: Final = f"{READ} {WRITE}"
READ_UPDATE: Final = f"{READ} update patch"


def build_policy_rule(verbs: str, groups: str, resources: str, names: str = "") -> PolicyRule:
    return PolicyRule(
        verbs=_split_and_sort_words(verbs),
        api_groups=tuple(sorted("" if group == "core" else group for group in groups.split())),
        resources=_split_and_sort_words(resources),
        resource_names=_split_and_sort_words(names),
    )


def build_non_resource_rule(*urls: str) -> PolicyRule:
    return PolicyRule(verbs=("get",), non_resource_urls=tuple(sorted(urls)))


def _split_and_sort_words(text: str) -> tuple[str, ...]:
    return tuple(sorted(text.split()))


EVENTS: Final = build_policy_rule("create update patch", "core events.k8s.io", "events")

_VIEW: Final = (
    build_policy_rule(
        READ,
        "core",
        "pods replicationcontrollers replicationcontrollers/scale serviceaccounts services services/status"
        " endpoints persistentvolumeclaims persistentvolumeclaims/status configmaps",
    ),
    build_policy_rule(
        READ,
        "core",
        "limitranges resourcequotas bindings pods/status resourcequotas/status namespaces/status"
        " replicationcontrollers/status pods/log",
    ),
    build_policy_rule(READ, "core", "namespaces"),
    build_policy_rule(READ, "core events.k8s.io", "events"),
    build_policy_rule(READ, "discovery.k8s.io", "endpointslices"),
    build_policy_rule(
        READ,
        "apps",
        "controllerrevisions statefulsets statefulsets/status statefulsets/scale daemonsets daemonsets/status"
        " deployments deployments/status deployments/scale replicasets replicasets/status replicasets/scale",
    ),
    build_policy_rule(READ, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
    build_policy_rule(READ, "batch", "jobs cronjobs cronjobs/status jobs/status"),
    build_policy_rule(
        READ,
        "extensions",
        "daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses ingresses/status"
        " replicasets replicasets/scale replicasets/status replicationcontrollers/scale networkpolicies",
    ),
    build_policy_rule(READ, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
    build_policy_rule(READ, "networking.k8s.io", "networkpolicies ingresses ingresses/status"),
    build_policy_rule(READ, "resource.k8s.io", "resourceclaims resourceclaims/status resourceclaimtemplates"),
)

_POD_CONNECT_SUBRESOURCES: Final = "pods/attach pods/proxy pods/exec pods/portforward"

_EDIT: Final = (
    build_policy_rule(READ, "core", f"{_POD_CONNECT_SUBRESOURCES} secrets services/proxy"),
    build_policy_rule("impersonate", "core", "serviceaccounts"),
    build_policy_rule(WRITE, "core", f"pods {_POD_CONNECT_SUBRESOURCES}"),
    build_policy_rule("create", "core", "pods/eviction"),
    build_policy_rule(
        WRITE,
        "core",
        "replicationcontrollers replicationcontrollers/scale serviceaccounts services services/proxy"
        " persistentvolumeclaims configmaps secrets",
    ),
    build_policy_rule("create", "core", "serviceaccounts/token"),
    build_policy_rule(WRITE, "core events.k8s.io", "events"),
    build_policy_rule(
        WRITE,
        "apps",
        "statefulsets statefulsets/scale daemonsets deployments deployments/scale deployments/rollback"
        " replicasets replicasets/scale",
    ),
    build_policy_rule(WRITE, "autoscaling", "horizontalpodautoscalers"),
    build_policy_rule(WRITE, "batch", "jobs cronjobs"),
    build_policy_rule(
        WRITE,
        "extensions",
        "daemonsets deployments deployments/scale deployments/rollback ingresses replicasets replicasets/scale"
        " replicationcontrollers/scale networkpolicies",
    ),
    build_policy_rule(WRITE, "policy", "poddisruptionbudgets"),
    build_policy_rule(WRITE, "networking.k8s.io", "networkpolicies ingresses"),
    build_policy_rule(READ_WRITE, "coordination.k8s.io", "leases"),
    build_policy_rule(WRITE, "resource.k8s.io", "resourceclaims resourceclaimtemplates"),
)

NODE_RULES: Final = (
    build_policy_rule("create", "authentication.k8s.io", "tokenreviews"),
    build_policy_rule("create", "authorization.k8s.io", "subjectaccessreviews localsubjectaccessreviews"),
    build_policy_rule(READ, "core", "services"),
    build_policy_rule(f"create {READ}", "core", "nodes"),
    build_policy_rule("update patch", "core", "nodes/status"),
    build_policy_rule("update patch", "core", "nodes"),
    EVENTS,
    build_policy_rule(READ, "core", "pods"),
    build_policy_rule("create delete", "core", "pods"),
    build_policy_rule("update patch", "core", "pods/status"),
    build_policy_rule("create", "core", "pods/eviction"),
    build_policy_rule(READ, "core", "secrets configmaps"),
    build_policy_rule("get", "core", "persistentvolumeclaims persistentvolumes"),
    build_policy_rule("get", "core", "endpoints"),
    build_policy_rule(f"create {READ}", "certificates.k8s.io", "certificatesigningrequests"),
    build_policy_rule("get create update patch delete", "coordination.k8s.io", "leases"),
    build_policy_rule("get", "storage.k8s.io", "volumeattachments"),
    build_policy_rule("create", "core", "serviceaccounts/token"),
    build_policy_rule("get update patch", "core", "persistentvolumeclaims/status"),
    build_policy_rule(READ, "storage.k8s.io", "csidrivers"),
    build_policy_rule("get create update patch delete", "storage.k8s.io", "csinodes"),
    build_policy_rule(READ, "node.k8s.io", "runtimeclasses"),
    build_policy_rule("get", "resource.k8s.io", "resourceclaims"),
    build_policy_rule("deletecollection", "resource.k8s.io", "resourceslices"),
    build_policy_rule(READ, "certificates.k8s.io", "clustertrustbundles"),
    build_policy_rule("get", "core", "serviceaccounts"),
    build_policy_rule(f"{READ} create", "certificates.k8s.io", "podcertificaterequests"),
)
"""The rules for kubelets."""

_CONTROLLER_MANAGER_RULES: Final = (
    EVENTS,
    build_policy_rule("create", "coordination.k8s.io", "leases"),
    build_policy_rule("get update", "coordination.k8s.io", "leases", "kube-controller-manager"),
    build_policy_rule("create", "core", "secrets serviceaccounts"),
    build_policy_rule("delete", "core", "secrets"),
    build_policy_rule("get", "core", "namespaces secrets serviceaccounts configmaps"),
    build_policy_rule("update", "core", "secrets serviceaccounts"),
    build_policy_rule("create", "authentication.k8s.io", "tokenreviews"),
    build_policy_rule("create", "authorization.k8s.io", "subjectaccessreviews"),
    build_policy_rule("list watch", "*", "*"),
    build_policy_rule("create", "core", "serviceaccounts/token"),
)

_SCHEDULER_RULES: Final = (
    EVENTS,
    build_policy_rule("create", "coordination.k8s.io", "leases"),
    build_policy_rule(f"{READ} update", "coordination.k8s.io", "leases", "kube-scheduler"),
    build_policy_rule(READ_WRITE, "coordination.k8s.io", "leasecandidates"),
    build_policy_rule(READ, "core", "nodes"),
    build_policy_rule(f"{READ} delete", "core", "pods"),
    build_policy_rule("create", "core", "pods/binding bindings"),
    build_policy_rule("patch update", "core", "pods/status"),
    build_policy_rule(READ, "core", "services replicationcontrollers"),
    build_policy_rule(READ, "apps extensions", "replicasets"),
    build_policy_rule(READ, "apps", "statefulsets"),
    build_policy_rule(READ, "policy", "poddisruptionbudgets"),
    build_policy_rule(READ, "core", "persistentvolumeclaims persistentvolumes"),
    build_policy_rule("create", "authentication.k8s.io", "tokenreviews"),
    build_policy_rule("create", "authorization.k8s.io", "subjectaccessreviews"),
    build_policy_rule(READ, "storage.k8s.io", "csinodes"),
    build_policy_rule(READ, "storage.k8s.io", "volumeattachments"),
    build_policy_rule(READ, "core", "namespaces"),
    build_policy_rule(READ, "storage.k8s.io", "csidrivers"),
    build_policy_rule(READ, "storage.k8s.io", "csistoragecapacities"),
    build_policy_rule(READ, "resource.k8s.io", "deviceclasses"),
    build_policy_rule(READ_UPDATE, "resource.k8s.io", "resourceclaims"),
    build_policy_rule(READ_UPDATE, "resource.k8s.io", "resourceclaims/status"),
    build_policy_rule("update", "core", "pods/finalizers"),
    build_policy_rule(READ, "resource.k8s.io", "resourceslices"),
    build_policy_rule("create delete", "resource.k8s.io", "resourceclaims"),
    build_policy_rule(READ, "resource.k8s.io", "devicetaintrules"),
    build_policy_rule("update patch", "resource.k8s.io", "resourceclaims/binding"),
)

_HEALTH_PATHS: Final = ("/livez", "/readyz", "/healthz")
_VERSION_PATHS: Final = ("/version", "/version/")


def _signer_approver_rules(signer: str) -> tuple[PolicyRule, ...]:
    return (build_policy_rule("approve", "certificates.k8s.io", "signers", f"kubernetes.io/{signer}"),)


_CSR: Final = "system:certificates.k8s.io:certificatesigningrequests"
_CERTIFICATES: Final = "system:certificates.k8s.io"

RULES: Final[Mapping[str, tuple[PolicyRule, ...]]] = frozendict({
    "cluster-admin": (build_policy_rule("*", "*", "*"), PolicyRule(verbs=("*",), non_resource_urls=("*",))),
    "system:discovery": (
        build_non_resource_rule(*_HEALTH_PATHS, *_VERSION_PATHS, "/openapi", "/openapi/*", "/api", "/api/*", "/apis", "/apis/*"),
    ),
    "system:monitoring": (
        build_non_resource_rule("/metrics", "/metrics/slis", *_HEALTH_PATHS, *(f"{path}/*" for path in _HEALTH_PATHS), "/flagz", "/statusz"),
        build_policy_rule("get", "core", "nodes/metrics"),
    ),
    "system:basic-user": (
        build_policy_rule("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
        build_policy_rule("create", "authentication.k8s.io", "selfsubjectreviews"),
    ),
    "system:public-info-viewer": (build_non_resource_rule(*_HEALTH_PATHS, *_VERSION_PATHS),),
    "system:aggregate-to-admin": (
        build_policy_rule("create", "authorization.k8s.io", "localsubjectaccessreviews"),
        build_policy_rule(READ_WRITE, GROUP, "roles rolebindings"),
    ),
    "system:aggregate-to-edit": _EDIT,
    "system:aggregate-to-view": _VIEW,
    "system:metrics-reader": (build_policy_rule(READ, "metrics.k8s.io", "pods nodes"),),
    "system:heapster": (
        build_policy_rule(READ, "core", "events pods nodes namespaces"),
        build_policy_rule(READ, "extensions", "deployments"),
    ),
    "system:node": NODE_RULES,
    "system:node-problem-detector": (
        build_policy_rule("get", "core", "nodes"),
        build_policy_rule("patch", "core", "nodes/status"),
        EVENTS,
    ),
    "system:node-bootstrapper": (
        build_policy_rule(f"create {READ}", "certificates.k8s.io", "certificatesigningrequests"),
    ),
    "system:auth-delegator": (
        build_policy_rule("create", "authentication.k8s.io", "tokenreviews"),
        build_policy_rule("create", "authorization.k8s.io", "subjectaccessreviews"),
    ),
    "system:kube-aggregator": (build_policy_rule(READ, "core", "services endpoints"),),
    "system:kube-controller-manager": _CONTROLLER_MANAGER_RULES,
    "system:kube-dns": (build_policy_rule("list watch", "core", "endpoints services"),),
    "system:persistent-volume-provisioner": (
        build_policy_rule(f"{READ} create delete", "core", "persistentvolumes"),
        build_policy_rule(f"{READ} update", "core", "persistentvolumeclaims"),
        build_policy_rule(READ, "storage.k8s.io", "storageclasses"),
        build_policy_rule("watch", "core", "events"),
        EVENTS,
    ),
    f"{_CSR}:nodeclient": (
        build_policy_rule("create", "certificates.k8s.io", "certificatesigningrequests/nodeclient"),
    ),
    f"{_CSR}:selfnodeclient": (
        build_policy_rule("create", "certificates.k8s.io", "certificatesigningrequests/selfnodeclient"),
    ),
    "system:volume-scheduler": (
        build_policy_rule(READ_UPDATE, "core", "persistentvolumes"),
        build_policy_rule(READ, "storage.k8s.io", "storageclasses"),
        build_policy_rule(READ_UPDATE, "core", "persistentvolumeclaims"),
    ),
    f"{_CERTIFICATES}:legacy-unknown-approver": _signer_approver_rules("legacy-unknown"),
    f"{_CERTIFICATES}:kubelet-serving-approver": _signer_approver_rules("kubelet-serving"),
    f"{_CERTIFICATES}:kube-apiserver-client-approver": _signer_approver_rules("kube-apiserver-client"),
    f"{_CERTIFICATES}:kube-apiserver-client-kubelet-approver": _signer_approver_rules("kube-apiserver-client-kubelet"),
    "system:service-account-issuer-discovery": (
        build_non_resource_rule(
            "/.well-known/openid-configuration",
            "/.well-known/openid-configuration/",
            "/openid/v1/jwks",
            "/openid/v1/jwks/",
        ),
    ),
    "system:kubelet-api-admin": (
        build_policy_rule(READ, "core", "nodes"),
        build_policy_rule("proxy", "core", "nodes"),
        build_policy_rule("*", "core", "nodes/proxy nodes/metrics nodes/stats nodes/log"),
        build_policy_rule("*", "core", "nodes/pods nodes/healthz nodes/configz"),
    ),
    "system:node-proxier": (
        build_policy_rule("list watch", "core", "services endpoints"),
        build_policy_rule(READ, "core", "nodes"),
        EVENTS,
        build_policy_rule("list watch", "networking.k8s.io", "servicecidrs"),
        build_policy_rule("list watch", "discovery.k8s.io", "endpointslices"),
    ),
    "system:kube-scheduler": _SCHEDULER_RULES,
    "system:cluster-trust-bundle-discovery": (build_policy_rule(READ, "certificates.k8s.io", "clustertrustbundles"),),
})  # fmt: skip
"""Maps each default ClusterRole's name to its rules."""

AGGREGATE_LABEL: Final = f"{GROUP}/aggregate-to-"

AGGREGATED: Final = ("admin", "edit", "view")
"""The ClusterRoles that aggregate the rules of all ClusterRoles labelled `aggregate-to-NAME`."""

AGGREGATES_TO: Final[Mapping[str, str]] = frozendict(
    {
        "edit": "admin",
        "view": "edit",
        "system:aggregate-to-admin": "admin",
        "system:aggregate-to-edit": "edit",
        "system:aggregate-to-view": "view",
        "system:metrics-reader": "view",
    }
)
