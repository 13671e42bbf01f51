"""Translates kubeadm's ClusterConfiguration to arguments of ``Cluster``."""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any, Final

import click
import msgspec

from kube.api.releases.features import (
    FEATURE_SPECS,
    is_harmless_gate,
    list_ineffective_gates,
    require_followed_gates,
    resolve_features,
)
from kube.apimachinery.time import Duration, duration_seconds
from kube.cli.envtest.apiserver import apiserver
from kube.cli.envtest.settings import api_settings_from_flags
from kube.cli.errors import warn
from kube.cli.flags.options import parse_controller_names
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.flags.switches import parse_bool_pairs
from kube.cli.kind.config import UNSUPPORTED, KindNodeConfig
from kube.cli.kind.fields import Fields, decode_value, find_harmless_reason, format_value

_API_FLAG: Final = "ClusterConfiguration.apiServer.extraArgs."
_MANAGER_FLAG: Final = "ClusterConfiguration.controllerManager.extraArgs."
_SCHEDULER_FLAG: Final = "ClusterConfiguration.scheduler.extraArgs."
_ENVTEST_ONLY_FLAGS: Final = (
    *("secure-port", "cert-dir", "tls-cert-file", "tls-private-key-file", "etcd-servers", "etcd-prefix", "help", "version"),
    *("service-cluster-ip-range", "emulated-version", "kubernetes-version", "nodes", "controllers", "other-issuer"),
)  # fmt: skip
"""Flags of the envtest replacement that would contradict the rest of a kind file."""
_KUBEADM_FILES: Final = frozendict(
    {
        "service-account-signing-key-file": ("sa.key",),
        "service-account-key-file": ("sa.key", "sa.pub"),
        "client-ca-file": ("ca.crt",),
    }
)
"""Files in /etc/kubernetes/pki that kubeadm creates. Without these flags, the cluster uses its own equivalents."""


class _Volume(msgspec.Struct, rename="camel"):
    host_path: str
    mount_path: str
    name: str = ""
    read_only: bool = False
    path_type: str = ""


def build_api_server_settings(
    fields: Fields, node: KindNodeConfig, version: str, gates: Mapping[str, bool], audit_log: Path
) -> dict[str, Any]:
    """Translates the API server's flags with the tables of ``kube envtest``. ``gates`` replaces its
    ``feature-gates``. ``audit_log`` replaces a path that would be only in the node. Raises FieldError.
    """
    find_file = _make_file_finder(fields, "apiServer", node)
    files = {each.opts[-1][2:] for each in apiserver.params if isinstance(each.type, click.Path)}
    arguments = [f"--kubernetes-version={version}"]
    names = [name for name in fields.list_names(_API_FLAG) if not find_harmless_reason(_API_FLAG + name)]
    if "enable-admission-plugins" not in names:
        arguments.append("--enable-admission-plugins=NodeRestriction")  # kubeadm's default
    arguments += [f"--feature-gates={name}={is_on}" for name, is_on in gates.items()]
    fields.take(_API_FLAG + "runtime-config", str, "")  # a patch may have removed it
    for name in names:
        if name.replace("_", "-").partition("=")[0] in _ENVTEST_ONLY_FLAGS:
            raise fields.error(_API_FLAG + name, f"{_API_FLAG}{name} {UNSUPPORTED}")
        values = fields.take(_API_FLAG + name, _parse_repeated_flag, list[str]())
        with fields.locate_errors(_API_FLAG + name):
            if name == "audit-log-path":
                values = [_find_audit_log(find_file, each, audit_log) for each in values]
            elif name.replace("_", "-") in files:
                values = list(_find_flag_files(find_file, name, values))
        arguments += [f"--{name}={each}" for each in values if name != "feature-gates"]
    try:
        with apiserver.make_context("kube-apiserver", arguments) as context:
            return api_settings_from_flags(context.params)
    except (click.ClickException, ValueError, OSError) as error:
        why = error.format_message() if isinstance(error, click.ClickException) else str(error)
        name = next((each for each in names if each in why), names[-1] if names else "")
        raise fields.error(_API_FLAG + name, f"the API server's flags: {why}") from None


def _parse_repeated_flag(value: object) -> list[str]:
    values = value if isinstance(value, tuple) else (value,)
    return [format_value(each) for each in values]


def _find_flag_files(find_file: Callable[[str], Path], flag: str, paths: list[str]) -> Iterator[str]:
    for path in paths:
        try:
            yield str(find_file(path))
        except ValueError:
            if path not in (f"/etc/kubernetes/pki/{name}" for name in _KUBEADM_FILES.get(flag, ())):
                raise


def _find_audit_log(find_file: Callable[[str], Path], path: str, default: Path) -> str:
    try:
        return path if path in ("", "-") else str(find_file(path))
    except ValueError:
        warn([f"the audit log is {default}, because no entry of extraMounts has {path}"])
        return str(default)


def _make_file_finder(fields: Fields, component: str, node: KindNodeConfig) -> Callable[[object], Path]:
    """Returns a function that follows a path in a component's container through its ``extraVolumes`` and the
    node's ``extraMounts`` to this machine. It raises ValueError if the file would be only in the node.
    """
    parse = partial(decode_value, list[_Volume])
    volumes: list[_Volume] = fields.take(f"ClusterConfiguration.{component}.extraVolumes", parse, [])

    def find_file(value: object) -> Path:
        path = format_value(value)
        in_node = _follow_mounts(path, {each.mount_path: each.host_path for each in volumes}) or path
        found = _follow_mounts(in_node, {each.container_path: each.host_path for each in node.extra_mounts})
        if found is None or "\0" in found:
            raise ValueError(f"the node has no file {in_node}: add it to the node's extraMounts")
        return Path(found).absolute()

    return find_file


def _follow_mounts(path: str, mounts: Mapping[str, str]) -> str | None:
    inner = PurePosixPath(path)
    point = max(filter(inner.is_relative_to, mounts), key=len, default=None)
    return None if point is None else str(mounts[point] / inner.relative_to(point))


def take_cert_sans(fields: Fields) -> list[str]:
    return fields.take("ClusterConfiguration.apiServer.certSANs", _parse_cert_sans, [])


def _parse_cert_sans(value: object) -> list[str]:
    names = decode_value(list[str], value)
    for name in names:
        if not re.fullmatch(r"(\*\.)?[\w.:-]{1,253}", name, re.ASCII):
            raise ValueError(f"{name!r} is neither an IP address nor a DNS name")
    return names


def build_component_settings(fields: Fields, node: KindNodeConfig) -> dict[str, Any]:
    """Translates the flags of the scheduler and the controller manager. Raises FieldError."""
    find_file = _make_file_finder(fields, "scheduler", node)
    _make_file_finder(fields, "controllerManager", node)  # its volumes matter only to flags that are refused

    def check_scheduler_config(value: object) -> Path:
        # The cluster reads the file again, and logs the warnings.
        read_scheduler_config(path := find_file(value), warns=False)
        return path

    parsers: dict[str, tuple[str, Callable[[Any], Any]]] = {
        "scheduler_config": (_SCHEDULER_FLAG + "config", check_scheduler_config),
        "controllers": (
            _MANAGER_FLAG + "controllers",
            lambda value: parse_controller_names(format_value(value)),
        ),
        "node_monitor_period": (_MANAGER_FLAG + "node-monitor-period", _parse_period),
        "node_monitor_grace_period": (_MANAGER_FLAG + "node-monitor-grace-period", _parse_period),
    }
    found = {argument: fields.take(name, parse, None) for argument, (name, parse) in parsers.items()}
    return {argument: value for argument, value in found.items() if value is not None}


def _parse_period(value: object) -> float:
    if (seconds := duration_seconds(Duration(format_value(value)))) <= 0:
        raise ValueError("this must be positive")
    return seconds


def take_feature_gates(fields: Fields, name: str) -> dict[str, bool]:
    """Returns the gates in a component's ``feature-gates`` flag. Raises FieldError."""
    return fields.take(name, lambda value: dict(parse_bool_pairs("feature-gates", format_value(value))), {})


def select_api_server_gates(
    fields: Fields, overrides: Mapping[str, bool], version: str, *, is_for_older_version: bool
) -> dict[str, bool]:
    """Returns the API server's gates, without the harmless ones that Kubernetes has removed."""
    gates = take_feature_gates(fields, _API_FLAG + "feature-gates") | dict(overrides)
    for name, is_on in tuple(gates.items()):
        if (spec := FEATURE_SPECS.get(name)) is None:
            is_obsolete = is_for_older_version and is_on and name not in ("AllAlpha", "AllBeta")
        else:
            is_obsolete = spec.state_in_version(version) == "gone" and (
                spec.effect == "none" or is_on == spec.is_enabled_by_default(version)
            )
        if is_obsolete:
            warn([f"the feature gate {name} has no effect: Kubernetes {version} does not have it"])
            del gates[name]
    return gates


def check_gates(fields: Fields, settings: Mapping[str, Any]) -> None:
    """Raises FieldError for a gate that the scheduler, the controllers or the kubelets would have to follow."""
    version = resolve_features(settings["kubernetes_version"]).version
    with fields.locate_errors(_API_FLAG + "feature-gates"):
        require_followed_gates(version, settings["feature_gates"])
    warn(list_ineffective_gates(version, settings["feature_gates"]))
    for flag in (_SCHEDULER_FLAG + "feature-gates", _MANAGER_FLAG + "feature-gates"):
        if flag in fields.origins:
            check_component_gates(fields, flag, take_feature_gates(fields, flag), settings)


def check_component_gates(
    fields: Fields, field: str, gates: Mapping[str, bool], settings: Mapping[str, Any]
) -> None:
    """Raises FieldError unless each gate is harmless, or has its default or the value that the API server has."""
    defaults = resolve_features(settings["kubernetes_version"])
    for name, is_on in gates.items():
        is_known = name in FEATURE_SPECS and FEATURE_SPECS[name].state_in_version(defaults.version) != "gone"
        if (is_known and is_on == (name in defaults)) or is_on == settings["feature_gates"].get(name):
            continue
        if is_known and not is_harmless_gate(name):
            raise fields.error(
                field, f"{field}: {name} can't be set, because only the API server has gates: leave it out"
            )
        warn([f"{field}: {name} has no effect: only the API server's gates can be set"])
