"""Translates kind's nodes, with kubeadm's settings for their kubelets, to ``KubeletConfig``."""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial, reduce
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from kube.api.types.core_v1 import Taint
from kube.apimachinery import quantity
from kube.apimachinery.config_files import ConfigFieldError
from kube.cli.envtest import pflag
from kube.cli.errors import warn
from kube.cli.flags.text import split_comma_list
from kube.cli.kind.config import UNSUPPORTED, KindConfig, KindNodeConfig
from kube.cli.kind.control_plane import check_component_gates, take_feature_gates
from kube.cli.kind.fields import Fields, decode_value, format_value
from kube.kubelet.config import ExtraMount

CONTROL_PLANE: Final = "node-role.kubernetes.io/control-plane"
_NO_LOAD_BALANCER: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
_NODE_CONFIG_DIRECTORIES: Final = ("/etc/containerd", "/etc/docker", "/etc/kubernetes/manifests", "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet")  # fmt: skip
"""The configuration directories of a real kind node. kube-actors does not read configuration that is mounted there."""
_KUBELET: Final = "KubeletConfiguration."


class _Taint(msgspec.Struct):
    key: str
    effect: Literal["NoSchedule", "PreferNoSchedule", "NoExecute"]
    value: str = ""


def build_kubelet_fields(
    config: KindConfig, node: KindNodeConfig, own: Fields, shared: Fields, settings: Mapping[str, Any]
) -> dict[str, Any]:
    """Returns a node's fields of ``KubeletConfig``. ``own`` has the node's kubeadm fields, and ``shared`` those of
    the first control-plane node, whose KubeletConfiguration all nodes get. ``settings`` are the API server's.
    Raises FieldError.
    """
    registration = f"{'Init' if node is config.init_node else 'Join'}Configuration.nodeRegistration."
    flags = registration + "kubeletExtraArgs."

    def take_flag[T](name: str, parse: Callable[[str], T], default: T) -> T:
        return own.take(flags + name, lambda value: parse(format_value(value)), default)

    gates = shared.take_mapping(_KUBELET + "featureGates", pflag.parse_bool)
    check_component_gates(shared, _KUBELET + "featureGates", gates, settings)
    check_component_gates(
        own, flags + "feature-gates", take_feature_gates(own, flags + "feature-gates"), settings
    )
    labels = dict(node.labels)
    if flags + "node-labels" in own.origins:
        labels = take_flag("node-labels", _parse_pairs, dict[str, str]())
        if lost := sorted(node.labels.keys() - labels.keys()):
            warn([f"as in kind, the patch of node-labels replaces the node's labels {', '.join(lost)}"])
    taints = shared.take(_KUBELET + "registerWithTaints", _parse_taints, list[Taint]())
    if node.role == "worker":
        taints = own.take(registration + "taints", _parse_taints, list[Taint]()) or taints
    taints = take_flag("register-with-taints", _parse_taint_flag, taints)
    if node.role == "control-plane":
        labels[CONTROL_PLANE] = ""
        # kubeadm adds these to the registered Node. kind then opens a single node to all pods.
        taints += own.take(
            registration + "taints", _parse_taints, [Taint(key=CONTROL_PLANE, effect="NoSchedule")]
        )
        if len(config.nodes) > 1:
            labels[_NO_LOAD_BALANCER] = ""
        else:
            taints = [each for each in taints if each.key != CONTROL_PLANE]
    pods = shared.take(_KUBELET + "maxPods", _parse_count, 0)
    pods = take_flag("max-pods", _parse_count, pods)
    reserved = [
        take_flag(
            f"{part}-reserved",
            _parse_amounts,
            shared.take_mapping(f"{_KUBELET}{part}Reserved", _parse_amount),
        )
        for part in ("system", "kube")
    ]
    return {
        "labels": labels,
        "taints": tuple({(each.key, each.effect): each for each in taints}.values()),
        "capacity": {"pods": str(pods)} if pods else {},
        "reserved": {
            name: str(reduce(quantity.add, (each[name] for each in reserved if name in each)))
            for name in reserved[0] | reserved[1]
        },
    }


def _parse_count(value: object) -> int:
    if not re.fullmatch("[0-9]{1,9}", text := format_value(value)):
        raise ValueError(f"{text} is not a number of pods")
    return int(text)


def _parse_pairs(text: str) -> dict[str, str]:
    return {
        name.strip(): value.strip()
        for name, _, value in (each.partition("=") for each in split_comma_list(text))
    }


def _parse_amount(text: str) -> quantity.Quantity:
    quantity.parse_quantity(amount := quantity.Quantity(text))
    return amount


def _parse_amounts(text: str) -> dict[str, quantity.Quantity]:
    return {name: _parse_amount(amount) for name, amount in _parse_pairs(text).items()}


def _parse_taints(value: object) -> list[Taint]:
    return [
        Taint(key=each.key, value=each.value, effect=each.effect)
        for each in decode_value(list[_Taint], value)
    ]


def _parse_taint_flag(text: str) -> list[Taint]:
    parts = [each.rpartition(":") for each in split_comma_list(text)]
    try:
        return _parse_taints(
            [
                {"key": pair.partition("=")[0], "value": pair.partition("=")[2], "effect": effect}
                for pair, _, effect in parts
            ]
        )
    except ValueError:
        raise ValueError(
            "write each taint as KEY=VALUE:EFFECT, with NoSchedule, PreferNoSchedule or NoExecute"
        ) from None


def build_extra_mounts(node: KindNodeConfig, index: int) -> Iterator[ExtraMount]:
    """Translates the mounts of a node with real containers. Raises FieldError."""
    for number, mount in enumerate(node.extra_mounts):
        error = partial(_node_error, index, "extraMounts", number)
        if "\0" in mount.host_path:
            raise error("hostPath", "a path can't contain a null character")
        if mount.selinux_relabel:
            raise error("selinuxRelabel", f"this {UNSUPPORTED}")
        if mount.propagation == "Bidirectional":
            raise error("propagation", f"Bidirectional {UNSUPPORTED}")
        if Path(mount.host_path).resolve().is_relative_to("/run"):
            raise error("hostPath", f"nodes have a /run of their own, so a path in yours {UNSUPPORTED}")
        if any(map(Path(mount.container_path).is_relative_to, _NODE_CONFIG_DIRECTORIES)):
            warn([f"extraMounts: only pods can read {mount.container_path}: it does not configure the node"])
        yield ExtraMount(mount.container_path, str(Path(mount.host_path).absolute()), mount.read_only)


def build_published_ports(node: KindNodeConfig, index: int, name: str) -> Iterator[str]:
    """Translates the port mappings of a node with real containers. Raises FieldError."""
    for number, port in enumerate(node.extra_port_mappings):
        error = partial(_node_error, index, "extraPortMappings", number)
        if port.protocol.upper() == "SCTP":
            raise error("protocol", f"SCTP {UNSUPPORTED}")
        if port.listen_address in ("0.0.0.0", "::"):
            warn(["listenAddress has no effect: the ports are open on 127.0.0.1 only"])
        elif port.listen_address not in ("", "127.0.0.1"):
            raise error(
                "listenAddress", f"ports are open on 127.0.0.1 only, so {port.listen_address} {UNSUPPORTED}"
            )
        yield f"{max(port.host_port, 0)}:{name}:{port.container_port}/{port.protocol or 'TCP'}"


def _node_error(index: int, section: str, number: int, field: str, why: str) -> ConfigFieldError:
    return ConfigFieldError("nodes", why, index, section, number, field)
