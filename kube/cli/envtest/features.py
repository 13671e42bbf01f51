"""Handles the kube-apiserver flags that enable or disable features. An unsupported value raises a UsageError
that names it.
"""

from collections.abc import Sequence
from typing import Any, Final

import click

from kube.api.releases.features import resolve_features
from kube.api.resources import OPTIONAL_VERSIONS
from kube.api.resources.table import list_runtime_config_keys, make_served_resource_predicate
from kube.apiserver.admission.plugins import names
from kube.cli.errors import warn
from kube.cli.flags.switches import parse_bool_pairs
from kube.cli.flags.text import split_comma_list

_MISSING_PLUGINS: Final = (
    *("AlwaysAdmit", "AlwaysDeny", "AlwaysPullImages", "DenyServiceExternalIPs", "EventRateLimit"),
    *("ExtendedResourceToleration", "ImagePolicyWebhook", "JobValidation", "LimitPodHardAntiAffinityTopology"),
    *("NamespaceAutoProvision", "NamespaceExists", "PodGroupProtection", "PodNodeSelector"),
    "PodTolerationRestriction",
)  # fmt: skip
"""Upstream admission plugins that are not implemented here. Disabling them is accepted and has no effect."""


def build_feature_settings(
    runtime_config: str, feature_gates: str, enable: str, disable: str, version: str | None = None
) -> dict[str, Any]:
    """Returns the ``Cluster`` arguments for the runtime config, feature gate and admission plugin flags."""
    versions = parse_runtime_config(runtime_config, "--runtime-config", version)
    enabled, disabled = _resolve_admission_plugins(split_comma_list(enable), split_comma_list(disable))
    gates = dict(parse_bool_pairs("--feature-gates", feature_gates))
    try:
        resolve_features(version, gates, versions)
    except ValueError as error:
        raise click.UsageError(f"--feature-gates: {error}") from None
    return {
        "kubernetes_version": version,
        "feature_gates": gates,
        "runtime_config": versions,
        "enable_admission_plugins": enabled,
        "disable_admission_plugins": disabled,
    }


def _resolve_admission_plugins(enable: Sequence[str], disable: Sequence[str]) -> tuple[set[str], set[str]]:
    """Returns the enabled and the disabled admission plugins. As in kube-apiserver, but unlike in ``kube
    up``, NodeRestriction is off by default.
    """
    disable = [name for name in disable if name not in _MISSING_PLUGINS]
    try:
        names.validate_plugin_names(enable, disable)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    return set(enable), {"NodeRestriction", *disable}.difference(enable)


def parse_runtime_config(text: str, flag: str, version: str | None = None) -> dict[str, bool]:
    """Parses ``--runtime-config`` into enabled and disabled versions and resources. ``flag`` is the flag's
    name in messages.
    """
    chosen = dict[str, bool]()
    for given, is_on in parse_bool_pairs(flag, text):
        name = f"api/{given}" if given.partition("/")[0] == "v1" else given
        is_served = make_served_resource_predicate(resolve_features(version), {})
        if name in list_runtime_config_keys() and is_served(name):
            chosen[name] = is_on
        elif is_on:  # only warn: a test that needs the unknown version will fail with a clear error
            warn([f"{flag}: {name} does not exist here, so requests for it get 404"])
        if name in ("api/all", "api/beta") and is_on:
            added = [each for each in OPTIONAL_VERSIONS if is_served(each)]
            chosen = dict.fromkeys(added, True) | chosen
            warn([f"{flag}: {name} adds {'only ' + ', '.join(added) if added else 'nothing'}"])
    return chosen
