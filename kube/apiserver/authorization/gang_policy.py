"""Additional rules for the default roles when PodGroups and Workloads are served.

Source: upstream's bootstrap policy with the feature gate GenericWorkload.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.authorization.policy import READ, WRITE, build_policy_rule

_GROUP: Final = "scheduling.k8s.io"

RULES: Final[Mapping[str, tuple[PolicyRule, ...]]] = frozendict(
    {
        "system:aggregate-to-edit": (build_policy_rule(WRITE, _GROUP, "workloads podgroups"),),
        "system:aggregate-to-view": (
            build_policy_rule(READ, _GROUP, "workloads podgroups podgroups/status"),
        ),
        "system:kube-scheduler": (
            build_policy_rule(READ, _GROUP, "podgroups"),
            build_policy_rule("patch update", _GROUP, "podgroups/status"),
        ),
    }
)

CONTROLLERS: Final[Mapping[str, tuple[PolicyRule, ...]]] = frozendict(
    {
        "podgroup-protection-controller": (
            build_policy_rule(f"{READ} update", _GROUP, "podgroups"),
            build_policy_rule(READ, "core", "pods"),
        ),
        "resource-claim-controller": (
            build_policy_rule(READ, _GROUP, "podgroups"),
            build_policy_rule("update patch", _GROUP, "podgroups/status"),
        ),
    }
)
