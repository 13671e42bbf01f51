"""Applies the patches of a kind file to the configuration that kind generates for kubeadm.

Source: pkg/cluster/internal/kubeadm and pkg/internal/patch of kind.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, Final

from kube.apimachinery.config_files import ConfigFieldError, ConfigFile, Path
from kube.apimachinery.patch.json_patch import apply_json_patch
from kube.apimachinery.patch.merge import apply_merge_patch
from kube.cli.errors import warn
from kube.cli.kind.config import KindConfig, PatchedSection
from kube.cli.kind.fields import Fields, flatten, format_value

_SUBNETS: Final = frozendict(
    {
        "ipv4": ("10.244.0.0/16", "10.96.0.0/16"),
        "ipv6": ("fd00:10:244::/56", "fd00:10:96::/112"),
        "dual": ("10.244.0.0/16,fd00:10:244::/56", "10.96.0.0/16,fd00:10:96::/112"),
    }
)
_FILE_FIELDS: Final[Mapping[str, Path]] = frozendict(
    {
        "ClusterConfiguration.apiServer.extraArgs.feature-gates": ("featureGates",),
        "ClusterConfiguration.apiServer.extraArgs.runtime-config": ("runtimeConfig",),
        "ClusterConfiguration.networking.podSubnet": ("networking", "podSubnet"),
        "ClusterConfiguration.networking.serviceSubnet": ("networking", "serviceSubnet"),
    }
)
"""The fields that kind fills in from its own file."""


def patch_node_config(config: KindConfig, index: int, version: str) -> Fields:
    """Returns the fields of the documents that kubeadm reads on a node. ``version`` selects kubeadm's API version.
    Raises FieldError.

    The first control-plane node configures the control plane and all kubelets. The others only join.
    """
    node = config.nodes[index]
    documents = _generate_documents(config, node.labels)
    is_init = node is config.init_node
    used = [kind for kind in documents if (kind == "JoinConfiguration") != is_init]
    defaults, origins = _flatten_documents(documents, used), dict[str, Path]()
    for at, kind, api_version, patch in (*_list_patches(config, ()), *_list_patches(node, ("nodes", index))):
        if kind not in documents:
            _warn_skipped(at, f"kubeadm has no configuration of the kind {kind!r}")
        elif kind not in used:
            if at[0] == "nodes":
                _warn_skipped(at, f"this node does not read the {kind}")
        elif api_version not in ("", expected := _api_version(kind, version)):
            _warn_skipped(at, f"its {kind} has {api_version}, and Kubernetes {version} gets {expected}")
        else:
            before = _flatten_documents(documents, [kind])
            documents[kind] = _apply_patch(
                documents[kind],
                patch,
                at,
                has_lists=expected.endswith("v1beta4"),
                is_versioned=bool(api_version),
            )
            after = _flatten_documents(documents, [kind])
            origins |= {name: at for name in before | after if before.get(name) != after.get(name)}
    values = _flatten_documents(documents, used)
    changed = {name: at for name, at in origins.items() if values.get(name) != defaults.get(name)}
    return Fields(values, {**(_FILE_FIELDS if is_init else {}), **changed})


def _flatten_documents(documents: Mapping[str, Any], kinds: list[str]) -> dict[str, Any]:
    return {name: value for kind in kinds for name, value in flatten(documents[kind], kind)}


def _warn_skipped(at: Path, why: str) -> None:
    place = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in at)[1:]
    warn([f"{place} is skipped, as in kind: {why}"])


def _api_version(kind: str, version: str) -> str:
    minor = int(version.partition(".")[2])
    kubeadm = "v1beta2" if minor < 23 else "v1beta3" if minor < 36 else "v1beta4"
    return {
        "KubeletConfiguration": "kubelet.config.k8s.io/v1beta1",
        "KubeProxyConfiguration": "kubeproxy.config.k8s.io/v1alpha1",
    }.get(kind, f"kubeadm.k8s.io/{kubeadm}")


def _generate_documents(config: KindConfig, labels: Mapping[str, str]) -> dict[str, Any]:
    """Returns the documents by kind, with the fields that patches refer to. Flags are in kind's order."""
    network = config.networking
    pods, services = _SUBNETS[network.ip_family or "ipv4"]
    gates = {"feature-gates": _format_pairs(config.feature_gates)} if config.feature_gates else {}
    flags = {"node-ip": "", "provider-id": "", "node-labels": _format_pairs(labels)}
    node = {
        "nodeRegistration": {"criSocket": "unix:///run/containerd/containerd.sock", "kubeletExtraArgs": flags}
    }
    component_gates = {"featureGates": dict(config.feature_gates)} if config.feature_gates else {}
    return {
        "ClusterConfiguration": {
            "clusterName": "",
            "apiServer": {
                "certSANs": ["localhost", network.api_server_address or "127.0.0.1"],
                "extraArgs": {"runtime-config": _format_pairs(config.runtime_config), **gates},
            },
            "controllerManager": {"extraArgs": {**gates, "enable-hostpath-provisioner": "true"}},
            "scheduler": {"extraArgs": gates},
            "networking": {
                "podSubnet": network.pod_subnet or pods,
                "serviceSubnet": network.service_subnet or services,
            },
        },
        "InitConfiguration": node,
        "JoinConfiguration": node,
        "KubeletConfiguration": {
            "cgroupDriver": "systemd",
            "cgroupRoot": "/kubelet",
            **component_gates,
            "failSwapOn": False,
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {"nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"},
        },
        "KubeProxyConfiguration": {
            "mode": network.kube_proxy_mode or "iptables",
            **component_gates,
            "iptables": {"minSyncPeriod": "1s"},
            "conntrack": {"maxPerCore": 0},
        },
    }


def _format_pairs(switches: Mapping[str, object]) -> str:
    return ",".join(f"{name}={format_value(value)}" for name, value in switches.items())


def _list_patches(section: PatchedSection, parent: Path) -> Iterator[tuple[Path, str, str, Any]]:
    """Yields each patch's place, kind, API version and content: a mapping to merge, or a list of operations."""
    for index, text in enumerate(section.kubeadm_config_patches):
        at = (*parent, "kubeadmConfigPatches", index)
        for document in re.split(r"\n---.*", text):
            if patch := _parse_patch(document, at, dict[str, Any]):
                patch.pop("metadata", None)
                yield at, str(patch.pop("kind", "")), str(patch.pop("apiVersion", None) or ""), patch
    for index, each in enumerate(section.kubeadm_config_patches_json):
        at = (*parent, "kubeadmConfigPatchesJSON6902", index)
        api_version = f"{each.group}/{each.version}" if each.group else each.version
        yield at, each.kind, api_version, _parse_patch(each.patch, at, list[dict[str, Any]])


def _parse_patch(text: str, at: Path, form: type[Any]) -> Any:
    try:
        return ConfigFile(text.encode(), lenient=True).decode(form)
    except ValueError as error:
        raise ConfigFieldError(str(at[0]), f"in this patch: {error}", *at[1:]) from None


def _apply_patch(document: Any, patch: Any, at: Path, *, has_lists: bool, is_versioned: bool) -> Any:
    """Returns the patched document. Flags are kept as mappings, but in v1beta4 a JSON patch sees lists."""
    try:
        if isinstance(patch, list):
            written = _convert_flags(document, _flags_to_list) if has_lists else document
            return _convert_flags(apply_json_patch(written, patch), _flags_to_mapping)
        convert = (
            partial(_read_merged_flags, at, is_versioned=is_versioned) if has_lists else _flags_to_mapping
        )
        patched: Any = apply_merge_patch(document, _convert_flags(patch, convert))
    except ValueError as error:
        raise ConfigFieldError(str(at[0]), f"this patch does not apply: {error}", *at[1:]) from None
    # kind adds the names of a merge patch to those that are already there.
    old, new = (dict(flatten(each, "")).get(".apiServer.certSANs") for each in (document, patch))
    if isinstance(old, list) and isinstance(new, list):
        return apply_merge_patch(patched, {"apiServer": {"certSANs": old + new}})
    return patched


def _read_merged_flags(at: Path, flags: Any, *, is_versioned: bool) -> dict[str, Any]:
    """Reads the flags of a merge patch for v1beta4. An empty section removes nothing, and a flag's last value wins."""
    if is_versioned and flags and isinstance(flags, dict):
        _warn_skipped((*at, "extraArgs"), "in v1beta4, flags are a list of entries with name and value")
        return {}
    return {
        name: value[-1] if isinstance(value, tuple) else value
        for name, value in (_flags_to_mapping(flags) or {}).items()
    }


def _convert_flags(tree: Any, convert: Callable[[Any], Any]) -> Any:
    if not isinstance(tree, dict):
        return tree
    return {
        key: convert(value) if key in ("extraArgs", "kubeletExtraArgs") else _convert_flags(value, convert)
        for key, value in tree.items()
    }


def _flags_to_list(flags: Any) -> list[dict[str, Any]]:
    entries: list[dict[str, Any]] = []
    for name, value in (flags or {}).items():
        values = value if isinstance(value, tuple) else (value,)
        entries += [{"name": name, "value": each} for each in values]
    return entries


def _flags_to_mapping(flags: Any) -> dict[str, Any] | None:
    """Returns flags by name. A repeated flag has a tuple of values. Raises ValueError."""
    if flags is None or isinstance(flags, dict):
        return flags
    found = dict[str, tuple[Any, ...]]()
    entries = flags if isinstance(flags, list) else [None]
    for each in entries:
        if not isinstance(each, dict) or each.keys() - {"value"} != {"name"}:
            raise ValueError("extraArgs is a mapping, or a list of entries with name and value")
        name = str(each["name"])
        found[name] = (*found.get(name, ()), each.get("value"))
    return {name: values if len(values) > 1 else values[0] for name, values in found.items()}
