"""Translates kind's configuration file to arguments of ``Cluster``. Source: pkg/apis/config/v1alpha4 of kind."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network
from pathlib import Path
from typing import Annotated, Any, Final, Literal

import click
from msgspec import Meta, Struct, field

from kube.apimachinery.config_files import ConfigFile, ConfigFileError, FieldError
from kube.base.version import KUBERNETES_VERSIONS
from kube.cli.errors import warn
from kube.cri.network.node_network import NODE_CIDRS

CONTROL_PLANE: Final = "node-role.kubernetes.io/control-plane"
_NO_LOAD_BALANCER: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
_NODE_CONFIG_DIRECTORIES: Final = ("/etc/containerd", "/etc/kubernetes", "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet")  # fmt: skip
"""The configuration directories of a real kind node. kube-actors does not read configuration that is mounted there."""
_UNSUPPORTED_FIELD_ADVICE: Final = "leave it out, or use the real kind"


class _ConfigSection(Struct, rename="camel"):
    def reject_unsupported(self, *names: str) -> None:
        """Raises FieldError if one of these fields is set."""
        for name, written in zip(self.__struct_fields__, self.__struct_encode_fields__, strict=True):
            if written in names and getattr(self, name):
                raise FieldError(written, f"this is not supported: {_UNSUPPORTED_FIELD_ADVICE}")


class Mount(_ConfigSection):
    host_path: str
    container_path: Annotated[str, Meta(pattern="^/")]
    read_only: bool = False
    selinux_relabel: bool = False
    propagation: Literal["None", "HostToContainer"] = "None"

    def __post_init__(self) -> None:
        self.reject_unsupported("selinuxRelabel")
        if Path(self.host_path).resolve().is_relative_to("/run"):
            raise FieldError(
                "hostPath",
                f"nodes have a /run of their own, and can't see yours: {_UNSUPPORTED_FIELD_ADVICE}",
            )


class PortMapping(_ConfigSection):
    container_port: Annotated[int, Meta(ge=1, le=65535)]
    host_port: Annotated[int, Meta(ge=-1, le=65535)] = 0
    listen_address: Literal["127.0.0.1", "0.0.0.0"] = "127.0.0.1"
    protocol: Literal["TCP", "UDP", "tcp", "udp"] = "TCP"


class _KubeletFlag(_ConfigSection):
    name: Literal["node-labels"]
    value: str


class _NodeRegistration(_ConfigSection):
    kubelet_extra_args: dict[Literal["node-labels"], str] | list[_KubeletFlag]


class _KubeadmNodeLabelPatch(_ConfigSection):
    """The only supported kubeadm patch, which sets node labels. It is common because kind's Ingress guide uses it."""

    kind: Literal["InitConfiguration", "JoinConfiguration"]
    node_registration: _NodeRegistration
    api_version: str = ""


def _node_labels_from_kubeadm_patches(patches: list[str]) -> dict[str, dict[str, str]]:
    """Returns the node labels that the patches set, by kubeadm configuration kind. Raises FieldError."""
    labels: dict[str, dict[str, str]] = {}
    for index, text in enumerate(patches):
        try:
            patch = ConfigFile(text.encode()).decode(_KubeadmNodeLabelPatch)
        except ConfigFileError:
            why = (
                f"the only supported patch sets node-labels in kubeletExtraArgs: {_UNSUPPORTED_FIELD_ADVICE}"
            )
            raise FieldError("kubeadmConfigPatches", why, index) from None
        flags = patch.node_registration.kubelet_extra_args
        for value in flags.values() if isinstance(flags, dict) else [flag.value for flag in flags]:
            pairs = (each.strip().partition("=")[::2] for each in value.split(","))
            labels.setdefault(patch.kind, {}).update(pairs)
    return labels


class KindNodeConfig(_ConfigSection):
    role: Literal["control-plane", "worker"] = "control-plane"
    image: str = ""
    labels: dict[str, str] = {}
    extra_mounts: list[Mount] = []
    extra_port_mappings: list[PortMapping] = []
    kubeadm_config_patches: list[str] = []
    kubeadm_config_patches_json: list[Any] = field(default=[], name="kubeadmConfigPatchesJSON6902")

    def __post_init__(self) -> None:
        self.reject_unsupported("kubeadmConfigPatchesJSON6902")
        _node_labels_from_kubeadm_patches(self.kubeadm_config_patches)


class Networking(_ConfigSection):
    ip_family: Literal["ipv4"] = "ipv4"
    api_server_address: str = "127.0.0.1"
    api_server_port: Annotated[int, Meta(ge=-1, le=65535)] = 0
    pod_subnet: str = "10.244.0.0/16"
    service_subnet: str = "10.96.0.0/16"
    disable_default_cni: bool = field(default=False, name="disableDefaultCNI")
    kube_proxy_mode: Literal["iptables", "ipvs", "nftables"] = "nftables"
    dns_search: list[str] | None = None

    def __post_init__(self) -> None:
        self.reject_unsupported("disableDefaultCNI", "dnsSearch")
        used = {"the nodes' network": IPv4Network(NODE_CIDRS[0])}
        for name, text in (("podSubnet", self.pod_subnet), ("serviceSubnet", self.service_subnet)):
            try:
                subnet = IPv4Network(text)
            except ValueError as error:
                raise FieldError(name, f"this must be one IPv4 network: {error}") from None
            for other, network in used.items():
                if subnet.overlaps(network):
                    raise FieldError(name, f"{subnet} overlaps with {other}, {network}: choose another range")
            used[name] = subnet


class KindConfig(_ConfigSection):
    kind: str = ""
    api_version: str = ""
    name: str = ""
    nodes: list[KindNodeConfig] = []
    networking: Networking = field(default_factory=Networking)
    feature_gates: dict[str, bool] = {}
    runtime_config: dict[str, str] = {}
    kubeadm_config_patches: list[str] = []
    kubeadm_config_patches_json: list[Any] = field(default=[], name="kubeadmConfigPatchesJSON6902")
    containerd_config_patches: list[str] = []
    containerd_config_patches_json: list[str] = field(default=[], name="containerdConfigPatchesJSON6902")

    def __post_init__(self) -> None:
        self.nodes = self.nodes or [KindNodeConfig()]
        self.reject_unsupported(
            "kubeadmConfigPatchesJSON6902", "containerdConfigPatches", "containerdConfigPatchesJSON6902"
        )
        _node_labels_from_kubeadm_patches(self.kubeadm_config_patches)
        if all(node.role == "worker" for node in self.nodes):
            raise FieldError("nodes", "must have at least one control-plane node")
        if IPv4Network(self.networking.pod_subnet).num_addresses < 256 * len(self.nodes):
            raise FieldError("networking", "it is too small: each node needs a /24 of it", "podSubnet")


def read(data: bytes, source: str) -> KindConfig:
    """Parses a kind configuration file. Raises ConfigFileError."""
    return ConfigFile(data, source, verbatim=True).decode_versioned_config(
        KindConfig, "Cluster", ("kind.x-k8s.io/v1alpha4",)
    )


def build_cluster_settings(config: KindConfig, name: str, image: str, runtime: str) -> dict[str, Any]:
    """Translates a kind configuration to JSON-serializable ``Cluster`` arguments. Warns about settings that
    have no effect. Raises UsageError.
    """
    warn(dict.fromkeys(_ignored_setting_warnings(config, image, runtime)))
    nodes, publish, roles = [], [], Counter[str]()
    for node in config.nodes:
        roles[node.role] += 1
        number = roles[node.role]
        node_name = f"{name}-{node.role}{number if number > 1 else ''}"
        nodes.append({"node_name": node_name, **_build_kubelet_fields(config, node, is_first=number == 1)})
        publish += [
            f"{max(port.host_port, 0)}:{node_name}:{port.container_port}/{port.protocol}"
            for port in node.extra_port_mappings
            if runtime != "simulated"
        ]
    network = config.networking
    return {
        "nodes": nodes,
        "publish": publish,
        "listen": (network.api_server_address, max(network.api_server_port, 0)),
        "cluster_cidr": network.pod_subnet,
        "service_cluster_ip_range": network.service_subnet,
        **_build_feature_settings(config, image),
    }


def _build_kubelet_fields(config: KindConfig, node: KindNodeConfig, *, is_first: bool) -> dict[str, Any]:
    is_control_plane = node.role == "control-plane"
    patched = _node_labels_from_kubeadm_patches(config.kubeadm_config_patches + node.kubeadm_config_patches)
    labels = node.labels | patched.get(
        "InitConfiguration" if is_control_plane and is_first else "JoinConfiguration", {}
    )
    is_reserved = is_control_plane and len(config.nodes) > 1
    if is_control_plane:
        labels[CONTROL_PLANE] = ""
    if is_reserved:
        labels[_NO_LOAD_BALANCER] = ""
    return {
        "labels": labels,
        "taints": [{"key": CONTROL_PLANE, "effect": "NoSchedule"}] if is_reserved else [],
        "extra_mounts": [
            {
                "node_path": each.container_path,
                "host_path": str(Path(each.host_path).absolute()),
                "read_only": each.read_only,
            }
            for each in node.extra_mounts
        ],
    }


def _image_version(image: str) -> str | None:
    found = re.search(r"kindest/node:v(\d+\.\d+)\.", image)
    return found[1] if found and found[1] in KUBERNETES_VERSIONS else None


def _build_feature_settings(config: KindConfig, image: str) -> dict[str, Any]:
    """Returns the version and feature settings. The version comes from the first control-plane node's image.
    Raises UsageError.
    """
    version = _kubernetes_version(config, image)
    if not config.runtime_config and not config.feature_gates:
        return {"kubernetes_version": version, "runtime_config": {}}
    from kube.api.releases.features import resolve_features  # noqa: PLC0415  # lazy import: imports the API types
    from kube.cli.envtest.features import parse_runtime_config  # noqa: PLC0415  # lazy import: imports the API types
    from kube.cli.flags.switches import parse_feature_gates  # noqa: PLC0415  # lazy import: imports the API types

    versions = parse_runtime_config(_format_key_value_pairs(config.runtime_config), "runtimeConfig", version)
    gates = parse_feature_gates(_format_key_value_pairs(config.feature_gates), "featureGates")
    try:
        changed = resolve_features(version, gates, versions) ^ resolve_features(version)
    except ValueError as error:
        raise click.UsageError(f"featureGates: {error}") from None
    warn(f"featureGates: {name} is set only in the API server" for name in gates if name in changed)
    return {"kubernetes_version": version, "runtime_config": versions, "feature_gates": gates}


def _format_key_value_pairs(switches: Mapping[str, object]) -> str:
    return ",".join(f"{name}={value}" for name, value in switches.items())


def _kubernetes_version(config: KindConfig, image: str) -> str:
    first = next(node for node in config.nodes if node.role == "control-plane")
    return _image_version(image or first.image) or KUBERNETES_VERSIONS[-1]


def _ignored_setting_warnings(config: KindConfig, image: str, runtime: str) -> Iterator[str]:
    version = _kubernetes_version(config, image)
    for node in config.nodes:
        if (wanted := image or node.image) and _image_version(wanted) != version:
            yield f"the node image {wanted} has no effect: this cluster is Kubernetes v{version}.0"
        if runtime == "simulated" and (node.extra_mounts or node.extra_port_mappings):
            yield "extraMounts and extraPortMappings have no effect on simulated nodes"
        if any(port.listen_address != "127.0.0.1" for port in node.extra_port_mappings):
            yield "listenAddress has no effect: the ports are open on 127.0.0.1 only"
        for mount in node.extra_mounts:
            if any(map(Path(mount.container_path).is_relative_to, _NODE_CONFIG_DIRECTORIES)):
                yield f"extraMounts: only pods can read {mount.container_path}: it does not configure the node"
    if sum(node.role == "control-plane" for node in config.nodes) > 1:
        yield "the control-plane nodes share one API server, so there is no failover"
    if config.networking.kube_proxy_mode != "nftables":
        yield "kubeProxyMode has no effect: Services work with nftables"
    if config.networking.dns_search is not None:
        yield "dnsSearch has no effect: pods get the search domains of this machine"
