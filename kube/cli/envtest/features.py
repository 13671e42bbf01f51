"""kube-apiserver's flags that switch features on and off. What can't be honoured raises UsageError with its name."""

from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Any, Final

import click

from kube.api.resources import OPTIONAL_VERSIONS, POD_GROUPS, builtin_table
from kube.apiserver.admission.plugins import names
from kube.cli.envtest import gates
from kube.cli.errors import warn
from kube.cli.flags.text import listed

_GANG_GATES: Final = ("GenericWorkload", "GangScheduling")
_GANG_VERSION: Final = "/".join(POD_GROUPS[:2])
_MISSING_PLUGINS: Final = (
    *("AlwaysAdmit", "AlwaysDeny", "AlwaysPullImages", "DenyServiceExternalIPs", "EventRateLimit"),
    *("ExtendedResourceToleration", "ImagePolicyWebhook", "JobValidation", "LimitPodHardAntiAffinityTopology"),
    *("NamespaceAutoProvision", "NamespaceExists", "PodGroupProtection", "PodNodeSelector"),
    "PodTolerationRestriction",
)  # fmt: skip
"""Upstream's other plugins. They can be disabled, which changes nothing."""


def settings(
    runtime_config: str, feature_gates: str, enable: str, disable: str, version: str | None = None
) -> dict[str, Any]:
    """The arguments of ``Cluster`` for these flags and ``--enable-`` and ``--disable-admission-plugins``."""
    versions = optional_versions(runtime_config, "--runtime-config")
    enabled, disabled = _plugins(listed(enable), listed(disable))
    for name, is_on in _switches("--feature-gates", feature_gates):
        if name in _GANG_GATES:
            if versions.setdefault(_GANG_VERSION, is_on) != is_on:
                raise click.UsageError(
                    f"--feature-gates: {' and '.join(_GANG_GATES)} must agree with each other, "
                    f"and with {_GANG_VERSION} in --runtime-config"
                )
        elif name == "PodTopologyLabelsAdmission" and not is_on:
            enabled.discard("PodTopologyLabels")
            disabled.add("PodTopologyLabels")
        else:
            _check_gate(name, is_on=is_on)
    return {
        "kubernetes_version": version,
        "runtime_config": versions,
        "enable_admission_plugins": enabled,
        "disable_admission_plugins": disabled,
    }


def _plugins(enable: Sequence[str], disable: Sequence[str]) -> tuple[set[str], set[str]]:
    """NodeRestriction is on in other clusters of this package, as with kubeadm, but off in a plain kube-apiserver."""
    disable = [name for name in disable if name not in _MISSING_PLUGINS]
    try:
        names.check(enable, disable)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    return set(enable), {"NodeRestriction", *disable}.difference(enable)


def optional_versions(text: str, flag: str) -> dict[str, bool]:
    """The optional versions that ``--runtime-config`` chooses. Messages call it ``flag``."""
    served = {"api/v1", "api/ga", "v1"}
    served |= {f"{group}/{version}" for group, version in builtin_table().group_versions()}
    chosen = dict[str, bool]()
    for name, is_on in _switches(flag, text):
        if name in OPTIONAL_VERSIONS:
            chosen[name] = is_on
        elif name == "api/beta" or (name == "api/all" and is_on):
            chosen = dict.fromkeys(OPTIONAL_VERSIONS, is_on) | chosen
            if is_on:
                warn([f"{flag}: {name} adds only {', '.join(OPTIONAL_VERSIONS)}"])
        elif not is_on and (name == "api/all" or name in served or name.rpartition("/")[0] in served):
            raise click.UsageError(f"{flag}: {name} can't be turned off here")
        elif is_on and name not in served:  # a test that does use it fails with the version's name
            warn([f"{flag}: {name} does not exist here, so requests for it get 404"])
    return chosen


def _check_gate(name: str, *, is_on: bool) -> None:
    """For a gate that switches nothing here."""
    if name not in gates.DEFAULTS:
        near = get_close_matches(name, [*gates.DEFAULTS, *_GANG_GATES], 1)
        hint = f": did you mean {near[0]}?" if near else ""
        raise click.UsageError(f"--feature-gates: there is no gate {name} here{hint}")
    if is_on == gates.DEFAULTS[name]:
        return
    if name not in gates.INVISIBLE:
        raise click.UsageError(
            f"--feature-gates: {name} can't be turned {'on' if is_on else 'off'} here: "
            "leave it out, or run this suite with the real kube-apiserver"
        )
    warn([f"--feature-gates: {name} has no effect: it changes no answer of an API server"])


def _switches(flag: str, text: str) -> Iterator[tuple[str, bool]]:
    for part in listed(text):
        name, _, value = part.partition("=")
        if value.lower() not in ("", "true", "false"):
            raise click.UsageError(f"{flag}: write {name}=true or {name}=false, not {part!r}")
        yield name, value.lower() != "false"
