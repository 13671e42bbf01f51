"""Translates a kind file to arguments of ``Cluster``. Each setting is honoured, reported as harmless, or refused."""

import pathlib
import re
import tomllib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any, Final

import msgspec

from kube.apimachinery.config_files import ConfigFieldError, ConfigFileError, Path, build_error_at_field_path
from kube.apimachinery.json.depth import count_brackets_deeper_than
from kube.base.version import KUBERNETES_VERSIONS
from kube.cli.errors import CommandError, warn
from kube.cli.flags.programs import load_image_rules
from kube.cli.kind import control_plane, nodes
from kube.cli.kind.clusters import AUDIT_LOG, get_named_cluster
from kube.cli.kind.config import UNSUPPORTED, KindConfig, read
from kube.cli.kind.fields import Fields, decode_value, flatten, format_value
from kube.cli.kind.kubeadm import patch_node_config
from kube.cluster.config import default_node_config
from kube.cri.network.node_network import NODE_CIDRS
from kube.cri.registries import RegistrySettings
from kube.kubelet.simulated.cluster_script import ClusterScript

Network = IPv4Network | IPv6Network
_NETWORKING: Final = "ClusterConfiguration.networking."
_NODE_MASKS: Final = frozendict({4: 24, 6: 64})
_IP_VERSIONS: Final = frozendict({"ipv4": [4], "ipv6": [6], "dual": [4, 6]})


class Options(msgspec.Struct, frozen=True, kw_only=True):
    """The options of ``kube kind`` and of ``kind create cluster``."""

    name: str
    runtime: str
    image: str = ""
    host_images: Sequence[str] = ()
    programs: tuple[str, ...] = ()
    programs_file: str | None = None
    require_programs: bool = False
    simulation_file: str | None = None
    assume_success: bool = False
    kubernetes_version: str | None = None
    feature_gates: Mapping[str, bool] = {}

    @property
    def is_simulated(self) -> bool:
        return self.runtime == "simulated"


def build_cluster_settings(data: bytes, source: str, options: Options) -> dict[str, Any]:
    """Returns the ``Cluster`` arguments for a file's content, and prints warnings. Raises ConfigFileError."""
    try:
        return _translate(read(data, source), options)
    except ConfigFieldError as error:
        raise build_error_at_field_path(data, source, error.path, error.why) from None


def _translate(config: KindConfig, options: Options) -> dict[str, Any]:
    first = config.init_node
    wanted = _image_version(options.image or first.image)
    version = options.kubernetes_version or (
        wanted if wanted in KUBERNETES_VERSIONS else KUBERNETES_VERSIONS[-1]
    )
    if options.kubernetes_version is None:
        _require_images_of_version(config, options, version)
    warn(_list_node_warnings(config, options, version))
    # Patches and gates were written for the image's version, even if this cluster has another.
    patched = [patch_node_config(config, index, wanted or version) for index in range(len(config.nodes))]
    shared = patched[config.nodes.index(first)]
    is_older = bool(wanted) and int(wanted[2:]) < int(KUBERNETES_VERSIONS[0][2:])
    gates = control_plane.select_api_server_gates(
        shared, options.feature_gates, version, is_for_older_version=is_older
    )
    audit_log = get_named_cluster(options.name).directory / AUDIT_LOG
    settings = control_plane.build_api_server_settings(shared, first, version, gates, audit_log)
    control_plane.check_gates(shared, settings)
    settings["cert_sans"] = control_plane.take_cert_sans(shared)
    settings |= control_plane.build_component_settings(shared, first)
    settings |= _build_network_settings(config, options, shared)
    settings |= _build_node_settings(config, options, patched, settings)
    for fields in patched:
        fields.report_rest()
    file = None if options.programs_file is None else pathlib.Path(options.programs_file)
    rules = load_image_rules(options.programs, file)
    if options.simulation_file is not None:
        settings["simulation"] = read_simulation(pathlib.Path(options.simulation_file))
    return settings | {
        "runtime": options.runtime,
        "host_images": options.host_images,
        "programs": rules,
        "assume_success": options.assume_success,
        "require_programs": options.require_programs,
        "registry_mirrors": _take_registry_mirrors(config, options),
    }


def read_simulation(file: pathlib.Path) -> ClusterScript:
    """Raises CommandError."""
    try:
        script = ClusterScript.read(file)
    except (ConfigFileError, OSError) as error:
        raise CommandError(str(error)) from None
    if script.nodes:
        raise CommandError(f"{file} has nodes: remove them, because kind's own file defines the nodes")
    return script


def _image_version(image: str) -> str:
    found = re.search(r":v(1\.[0-9]{1,3})\.", image)
    return found[1] if found else ""


def _require_images_of_version(config: KindConfig, options: Options, version: str) -> None:
    for node in config.nodes:
        if (image := options.image or node.image) and _image_version(image) != version:
            raise CommandError(
                f"the node image {image} is not available: all nodes need a tag of the same version, from "
                f"v{KUBERNETES_VERSIONS[0]}.0 to v{KUBERNETES_VERSIONS[-1]}.0. "
                f"To run another version in its place, pass --kubernetes-version {version} to kube kind"
            )


def _list_node_warnings(config: KindConfig, options: Options, version: str) -> Iterator[str]:
    for node in config.nodes:
        if (image := options.image or node.image) and _image_version(image) != version:
            yield f"the node image {image} has no effect: this cluster is Kubernetes v{version}.0"
        if options.is_simulated and node.extra_port_mappings:
            yield "extraPortMappings has no effect on simulated nodes"
        if options.is_simulated and node.extra_mounts:
            yield "on simulated nodes, extraMounts provides only the files that the control plane's flags name"
    if sum(node.role == "control-plane" for node in config.nodes) > 1:
        yield "the control-plane nodes share one API server, so there is no failover"


def _build_node_settings(
    config: KindConfig, options: Options, patched: Sequence[Fields], settings: Mapping[str, Any]
) -> dict[str, Any]:
    configs, publish, roles = [], list[str](), Counter[str]()
    shared = patched[config.nodes.index(config.init_node)]
    for index, node in enumerate(config.nodes):
        roles[node.role] += 1
        name = f"{options.name}-{node.role}{roles[node.role] if roles[node.role] > 1 else ''}"
        fields = nodes.build_kubelet_fields(config, node, patched[index], shared, settings)
        if not options.is_simulated:
            fields["extra_mounts"] = tuple(nodes.build_extra_mounts(node, index))
            fields["private_files"] = True
            publish += nodes.build_published_ports(node, index, name)
        default = default_node_config(index, settings.get("node_monitor_grace_period", 50.0))
        fields["node_name"] = name
        try:
            configs.append(type(default)(**msgspec.structs.asdict(default) | fields))
        except ValueError as error:
            raise ConfigFieldError("nodes", str(error), index) from None
    return {"nodes": configs, "publish": publish}


def _build_network_settings(config: KindConfig, options: Options, fields: Fields) -> dict[str, Any]:
    _check_network_features(config, options)
    network = config.networking
    if fields.take(_NETWORKING + "dnsDomain", format_value, "cluster.local") != "cluster.local":
        raise fields.error(_NETWORKING + "dnsDomain", f"a dnsDomain other than cluster.local {UNSUPPORTED}")
    used = dict.fromkeys(map(ip_network, NODE_CIDRS), "the nodes' network")
    pods, services = (
        _take_subnets(fields, name, network.ip_family or "ipv4", used)
        for name in ("podSubnet", "serviceSubnet")
    )
    for each in pods:
        if each.prefixlen + (len(config.nodes) - 1).bit_length() > (mask := _NODE_MASKS[each.version]):
            raise fields.error(
                _NETWORKING + "podSubnet", f"{each} is too small: each node needs a /{mask} of it"
            )
    if not options.is_simulated:
        if services[0].version == 6:
            why = "IPv6 Services are not supported here with real containers: use kube kind --runtime simulated, or the real kind"
            raise ConfigFieldError("networking", why, "ipFamily")
        if services[1:]:
            warn(["ipFamily: pods are dual-stack, but with real containers, Services have IPv4 only"])
        services = services[:1]
    elif network.ip_family in ("ipv6", "dual"):
        warn(["ipFamily applies to pods and Services: the nodes' own addresses are IPv4"])
    address = network.api_server_address or "127.0.0.1"
    try:
        ip_address(address)
    except ValueError:
        if address != "localhost":
            raise ConfigFieldError(
                "networking", f"{address!r} is not an IP address", "apiServerAddress"
            ) from None
    pods.sort(key=lambda each: each.version)
    if pods[1:] and services[0].version == 6:
        warn(["podSubnet: the first address of a dual-stack pod is always IPv4"])
    return {
        "listen": (address, max(network.api_server_port, 0)),
        "cluster_cidr": ",".join(map(str, pods)),
        "node_mask": _NODE_MASKS[pods[0].version],
        "service_cluster_ip_range": ",".join(map(str, services)),
    }


def _check_network_features(config: KindConfig, options: Options) -> None:
    network = config.networking
    for name, what, is_set in (
        ("disableDefaultCNI", "another network plugin", network.disable_default_cni),
        ("kubeProxyMode", "a cluster without kube-proxy", network.kube_proxy_mode == "none"),
        ("dnsSearch", "a list of search domains", network.dns_search),
    ):
        if is_set and not options.is_simulated:
            raise ConfigFieldError("networking", f"{what} {UNSUPPORTED}", name)
        if is_set:
            warn([f"{name} has no effect: simulated pods have no network"])
    if network.kube_proxy_mode in ("iptables", "ipvs"):
        warn(["kubeProxyMode has no effect: Services work with nftables"])
    if network.dns_search == []:
        warn(["dnsSearch has no effect: pods get the search domains of this machine"])


def _take_subnets(fields: Fields, name: str, family: str, used: dict[Network, str]) -> list[Network]:
    """Returns the subnets in a field, and adds them to ``used``. Raises FieldError."""

    def parse(value: object) -> list[Network]:
        subnets = [ip_network(each.strip(), strict=False) for each in format_value(value).split(",")]
        if sorted(each.version for each in subnets) != _IP_VERSIONS[family]:
            wanted = " and ".join(f"one IPv{each} network" for each in _IP_VERSIONS[family])
            raise ValueError(f"with the ipFamily {family}, this must be {wanted}")
        for subnet in subnets:
            for other, owner in used.items():
                if subnet.version == other.version and subnet.overlaps(other):
                    raise ValueError(f"{subnet} overlaps with {owner}, {other}: choose another range")
            used[subnet] = name
        return subnets

    if not (found := fields.take(_NETWORKING + name, parse, list[Network]())):
        raise fields.error(_NETWORKING + name, f"a cluster without a {name} {UNSUPPORTED}")
    return found


_MAX_TOML_DEPTH: Final = 100


def _take_registry_mirrors(config: KindConfig, options: Options) -> dict[str, list[str]]:
    """Returns the mirrors in the patches for containerd, and reports their other fields. Raises FieldError."""
    values, origins = dict[str, Any](), dict[str, Path]()
    for index, text in enumerate(config.containerd_config_patches):
        try:
            tree = tomllib.loads(text)
            if count_brackets_deeper_than(msgspec.json.encode(tree), _MAX_TOML_DEPTH):
                raise RecursionError
        except RecursionError:
            why = f"this has more than {_MAX_TOML_DEPTH} levels of nesting"
            raise ConfigFieldError("containerdConfigPatches", why, index) from None
        except ValueError as error:
            raise ConfigFieldError("containerdConfigPatches", f"this is not TOML: {error}", index) from None
        patch = dict(flatten(tree, "containerd"))
        values |= patch
        origins |= dict.fromkeys(patch, ("containerdConfigPatches", index))
    if options.is_simulated:
        if values or config.containerd_config_patches_json:
            warn(["the patches for containerd have no effect on simulated nodes"])
        return {}
    if config.containerd_config_patches_json:
        raise ConfigFieldError("containerdConfigPatchesJSON6902", f"this {UNSUPPORTED}")
    fields, mirrors = Fields(values, origins), dict[str, list[str]]()
    for name in values:
        if found := re.fullmatch(r".*\.registry\.mirrors\.(.+)\.endpoint", name):
            mirrors[found[1]] = fields.take(name, partial(decode_value, list[str]), [])
            with fields.locate_errors(name):
                RegistrySettings.from_options((), mirrors)
    fields.report_rest()
    return mirrors
