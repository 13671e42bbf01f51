"""Finds the extra RBAC rules that a request needs, such as `bind` for creating a RoleBinding. The request log
uses them to generate a minimal role for a client.
"""

from collections.abc import Iterator
from typing import Any, Final

from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.authorization.policy import RULES, build_policy_rule
from kube.apiserver.authorization.rbac import GROUP

CERTIFICATES: Final = "certificates.k8s.io"
CHECKED_GROUPS: Final = (GROUP, CERTIFICATES)
"""The API groups for which ``extra_rbac_rules_for_write`` has rules."""
_DISCOVERY: Final = RULES["system:discovery"][0].non_resource_urls
"""The paths that every authenticated user may read."""


def rbac_rules_for_path(verb: str, path: str) -> Iterator[PolicyRule]:
    """Yields the RBAC rule needed to access a non-resource URL.

    Yields nothing for a GET that every user may send, for `/testbench/` paths, and for paths that are not
    ASCII or end in `*`.
    """
    is_public = any(path == each or (each[-1] == "*" and path.startswith(each[:-1])) for each in _DISCOVERY)
    is_real = path.isascii() and not path.endswith("*") and not path.startswith("/testbench/")
    if is_real and not (is_public and verb == "get"):
        yield PolicyRule(verbs=(verb,), non_resource_urls=(path,))


def extra_rbac_rules_for_write(obj: Any, subresource: str) -> Iterator[PolicyRule]:
    """Yields the additional RBAC rules needed to store ``obj``. They apply in the object's namespace."""
    match obj.kind, subresource:
        case "ClusterRole", _ if obj.aggregation_rule is not None:
            yield build_policy_rule("escalate", GROUP, "clusterroles")
        case "Role" | "ClusterRole", _:
            # A user may write a role only if they hold all of its permissions. The `escalate` verb would also
            # do, but it grants far more.
            yield from obj.rules
        case "RoleBinding" | "ClusterRoleBinding", _:
            yield _build_rule_for_resource_name(
                "bind", GROUP, f"{obj.role_ref.kind.lower()}s", obj.role_ref.name
            )
        case "CertificateSigningRequest", "approval":
            yield _build_rule_for_resource_name("approve", CERTIFICATES, "signers", obj.spec.signer_name)
        case "CertificateSigningRequest", "status":
            yield _build_rule_for_resource_name("sign", CERTIFICATES, "signers", obj.spec.signer_name)


def _build_rule_for_resource_name(verb: str, group: str, resource: str, name: str) -> PolicyRule:
    return PolicyRule(verbs=(verb,), api_groups=(group,), resources=(resource,), resource_names=(name,))
