"""The Pod Security Standards: the checks of each level, in each version of Kubernetes.

Source of the semantics: k8s.io/pod-security-admission/policy, registry.go; KEP-2579.
"""

from collections.abc import Mapping
from functools import cache
from typing import Final

from msgspec import Struct

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.core_v1 import PodSpec
from kube.apiserver.admission.plugins import pod_security_checks as checks
from kube.apiserver.admission.plugins.pod_security_checks import Check, PodUnderCheck

LEVELS: Final = ("privileged", "baseline", "restricted")
"""Ordered from least to most restrictive."""


class _VersionedSecurityCheck(Struct, frozen=True):
    """A Pod Security check. ``since`` is the Kubernetes minor version that introduced it. ``contains`` is the
    baseline-level check that it replaces, if any.
    """

    check: Check
    since: int = 0
    contains: Check | None = None


_BASELINE: Final = (
    _VersionedSecurityCheck(checks.check_app_armor_profile),
    _VersionedSecurityCheck(checks.check_capabilities_baseline),
    _VersionedSecurityCheck(checks.check_host_namespaces),
    _VersionedSecurityCheck(checks.check_host_path_volumes),
    _VersionedSecurityCheck(checks.check_host_ports),
    _VersionedSecurityCheck(checks.check_probe_and_hook_host_fields, 34),
    _VersionedSecurityCheck(checks.check_privileged),
    _VersionedSecurityCheck(checks.check_proc_mount_baseline),
    _VersionedSecurityCheck(checks.check_selinux_options),
    _VersionedSecurityCheck(checks.check_seccomp_baseline),
    _VersionedSecurityCheck(checks.check_sysctls),
    _VersionedSecurityCheck(checks.check_windows_host_process),
)
_RESTRICTED: Final = (
    _VersionedSecurityCheck(checks.check_privilege_escalation, 8),
    _VersionedSecurityCheck(checks.check_capabilities_restricted, 22, checks.check_capabilities_baseline),
    _VersionedSecurityCheck(checks.check_proc_mount_restricted, 35, checks.check_proc_mount_baseline),
    _VersionedSecurityCheck(checks.check_restricted_volumes, 0, checks.check_host_path_volumes),
    _VersionedSecurityCheck(checks.check_run_as_non_root),
    _VersionedSecurityCheck(checks.check_run_as_user, 23),
    _VersionedSecurityCheck(checks.check_seccomp_restricted, 19, checks.check_seccomp_baseline),
)


@cache
def _checks_for_level(level: str, minor: int) -> tuple[Check, ...]:
    """Returns the checks of a level, in the order in which upstream reports them."""
    if level == "privileged":
        return ()
    rules = [rule for rule in _BASELINE if rule.since <= minor]
    if level == "restricted":
        more = [rule for rule in _RESTRICTED if rule.since <= minor]
        contained = {rule.contains for rule in more}
        rules = [rule for rule in rules if rule.check not in contained] + more
    return tuple(rule.check for rule in rules)


class PodSecurityLevelVersion(Struct, frozen=True):
    """A Pod Security level and its version, which is ``latest`` or ``v1.x``."""

    level: str = "privileged"
    version: str = "latest"

    def __str__(self) -> str:
        return f"{self.level}:{self.version}"

    def find_violations(
        self, annotations: Mapping[str, str], spec: PodSpec, features: EnabledFeatureGates = LATEST
    ) -> dict[str, str]:
        """Returns the pod's violations as {reason: detail}, with upstream's wording and order."""
        latest = features.minor
        minor = latest if self.version == "latest" else min(int(self.version[3:]), latest)
        judged = PodUnderCheck(annotations, spec, minor, "UserNamespacesPodSecurityStandards" in features)
        found = (check(judged) for check in _checks_for_level(self.level, minor))
        return dict(violation for violation in found if violation is not None)


def describe_violations(violations: Mapping[str, str]) -> str:
    return ", ".join(f"{reason} ({detail})" for reason, detail in violations.items())
