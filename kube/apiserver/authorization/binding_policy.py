"""The default role bindings and the default namespaced roles, as in upstream's bootstrap policy.

Rules are written in the format that the `policy` module describes.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.authentication import interface as identities
from kube.apiserver.authorization.policy import EVENTS, READ, build_policy_rule

_USER: Final = "User"
_GROUP_KIND: Final = "Group"

CLUSTER_BINDINGS: Final[Mapping[str, tuple[tuple[str, str], ...]]] = frozendict(
    {
        "cluster-admin": ((_GROUP_KIND, identities.MASTERS),),
        "system:monitoring": ((_GROUP_KIND, identities.MONITORING),),
        "system:discovery": ((_GROUP_KIND, identities.ALL_AUTHENTICATED),),
        "system:basic-user": ((_GROUP_KIND, identities.ALL_AUTHENTICATED),),
        "system:public-info-viewer": (
            (_GROUP_KIND, identities.ALL_AUTHENTICATED),
            (_GROUP_KIND, identities.ALL_UNAUTHENTICATED),
        ),
        "system:node-proxier": ((_USER, identities.PROXY),),
        "system:kube-controller-manager": ((_USER, identities.CONTROLLER_MANAGER),),
        "system:kube-dns": (("kube-system", "kube-dns"),),
        "system:kube-scheduler": ((_USER, identities.SCHEDULER),),
        "system:volume-scheduler": ((_USER, identities.SCHEDULER),),
        "system:node": (),
        "system:service-account-issuer-discovery": ((_GROUP_KIND, identities.ALL_SERVICE_ACCOUNTS),),
        "system:cluster-trust-bundle-discovery": ((_GROUP_KIND, identities.ALL_SERVICE_ACCOUNTS),),
    }
)
"""Maps the name of each ClusterRoleBinding to its subjects. A binding has the same name as its role. A
subject is ("User", name), ("Group", name) or (namespace, service account name).

`system:node` has no subjects, because kubelets are authorized by the Node authorizer.
"""

NAMESPACE_ROLES: Final[Mapping[tuple[str, str], tuple[PolicyRule, ...]]] = frozendict(
    {
        ("kube-system", "extension-apiserver-authentication-reader"): (
            build_policy_rule(READ, "core", "configmaps", "extension-apiserver-authentication"),
        ),
        ("kube-system", "system:controller:bootstrap-signer"): (build_policy_rule(READ, "core", "secrets"),),
        ("kube-system", "system:controller:cloud-provider"): (
            build_policy_rule(f"create {READ}", "core", "configmaps"),
        ),
        ("kube-system", "system:controller:token-cleaner"): (
            build_policy_rule(f"{READ} delete", "core", "secrets"),
            EVENTS,
        ),
        ("kube-system", "system::leader-locking-kube-controller-manager"): (
            build_policy_rule(f"{READ} create update", "coordination.k8s.io", "leases"),
            build_policy_rule(f"{READ} create update", "coordination.k8s.io", "leasecandidates"),
        ),
        ("kube-system", "system::leader-locking-kube-scheduler"): (
            build_policy_rule(f"{READ} create update", "coordination.k8s.io", "leases"),
            build_policy_rule(f"{READ} create update", "coordination.k8s.io", "leasecandidates"),
        ),
        ("kube-public", "system:controller:bootstrap-signer"): (
            build_policy_rule(READ, "core", "configmaps"),
            build_policy_rule("update", "core", "configmaps", "cluster-info"),
            EVENTS,
        ),
    }
)
"""Maps each default Role's (namespace, name) to its rules."""

NAMESPACE_BINDINGS: Final[Mapping[tuple[str, str], tuple[str, tuple[tuple[str, str], ...]]]] = frozendict(
    {
        ("kube-system", "system::extension-apiserver-authentication-reader"): (
            "extension-apiserver-authentication-reader",
            ((_USER, identities.CONTROLLER_MANAGER), (_USER, identities.SCHEDULER)),
        ),
        ("kube-system", "system::leader-locking-kube-controller-manager"): (
            "system::leader-locking-kube-controller-manager",
            (
                (_USER, identities.CONTROLLER_MANAGER),
                ("kube-system", "kube-controller-manager"),
                ("kube-system", "leader-election-controller"),
            ),
        ),
        ("kube-system", "system::leader-locking-kube-scheduler"): (
            "system::leader-locking-kube-scheduler",
            ((_USER, identities.SCHEDULER), ("kube-system", "kube-scheduler")),
        ),
        ("kube-system", "system:controller:bootstrap-signer"): (
            "system:controller:bootstrap-signer",
            (("kube-system", "bootstrap-signer"),),
        ),
        ("kube-system", "system:controller:cloud-provider"): (
            "system:controller:cloud-provider",
            (("kube-system", "cloud-provider"),),
        ),
        ("kube-system", "system:controller:token-cleaner"): (
            "system:controller:token-cleaner",
            (("kube-system", "token-cleaner"),),
        ),
        ("kube-public", "system:controller:bootstrap-signer"): (
            "system:controller:bootstrap-signer",
            (("kube-system", "bootstrap-signer"),),
        ),
    }
)
"""Maps each default RoleBinding's (namespace, name) to its role and subjects."""
