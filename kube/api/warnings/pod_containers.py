"""Warnings for containers: duplicate environment variables and ports, fractional bytes and deprecated annotations."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation.security_context import APPARMOR_PREFIX, SECCOMP_CONTAINER_PREFIX
from kube.api.validation_base.field import Field
from kube.api.warnings.common import is_fractional_quantity, warn_about_fractional_bytes
from kube.apimachinery.gofmt import quote

APP_ARMOR_DEPRECATED: Final = 'deprecated since v1.30; use the "appArmorProfile" field instead'
_MAX_APPARMOR_PROFILE_LENGTH: Final = 4095
_MAX_PORT_COMPARISONS: Final = 100
"""Each port is compared with at most this many earlier definitions of the same port."""
BYTE_RESOURCES: Final = ("memory", "ephemeral-storage")


def has_container_annotations(annotations: Mapping[str, str]) -> bool:
    """Returns whether there may be a per-container annotation (``container.….kubernetes.io/NAME``)."""
    return "container." in "\n".join(annotations)


def warn_about_pod_containers(
    spec: v1.PodSpec, annotations: Mapping[str, str], field: Field, *, is_pod: bool
) -> None:
    annotated = bool(annotations) and has_container_annotations(annotations)
    ports: list[tuple[Field, v1.ContainerPort]] = []
    for name, containers in (("initContainers", spec.init_containers), ("containers", spec.containers)):
        if not containers:
            continue
        for at, container in field.child("spec", name).iter_items(containers):
            if annotated:
                annotations_field = field.child("metadata", "annotations")
                _warn_about_security_annotations(
                    container, spec, annotations, annotations_field, is_pod=is_pod
                )
            if container.resources.limits or container.resources.requests:
                _warn_about_resources(container.resources, at)
            if len(container.env) > 1 and len({variable.name for variable in container.env}) < len(
                container.env
            ):
                _warn_about_duplicate_env(container.env, at.child("env"))
            if container.ports:
                ports.extend(at.child("ports").iter_items(container.ports))
    if len(ports) > 1 or (ports and ports[0][1].host_ip):
        _warn_about_container_ports(ports)


def _warn_about_resources(resources: v1.ResourceRequirements, field: Field) -> None:
    lists = (("limits", resources.limits), ("requests", resources.requests))
    for name in BYTE_RESOURCES:
        for kind, amounts in lists:
            if name in amounts and is_fractional_quantity(amounts[name]):
                warn_about_fractional_bytes(amounts[name], field.child("resources", kind).key(name))


def _warn_about_duplicate_env(env: Sequence[v1.EnvVar], field: Field) -> None:
    """Warns about duplicate environment variables, unless the later one references the earlier value."""
    seen: set[str] = set()
    for at, variable in field.iter_items(env):
        if variable.name not in seen:
            seen.add(variable.name)
            continue
        reference = f"$({variable.name})"
        builds_on_it = reference in variable.value and variable.value != reference
        if variable.value_from is not None or not builds_on_it:
            hidden = f"hides previous definition of {quote(variable.name)}"
            at.warn(f"{hidden}, which may be dropped when using apply")


def _warn_about_security_annotations(
    container: v1.Container, spec: v1.PodSpec, annotations: Mapping[str, str], field: Field, *, is_pod: bool
) -> None:
    context = container.security_context
    key = f"{SECCOMP_CONTAINER_PREFIX}{container.name}"
    if key in annotations and (context is None or context.seccomp_profile is None):
        field.key(key).warn('non-functional in v1.27+; use the "seccompProfile" field instead')
    key = f"{APPARMOR_PREFIX}{container.name}"
    if is_pod or key not in annotations or (context is not None and context.app_armor_profile is not None):
        return  # For a Pod, registry/pods/app_armor.py gives the AppArmor warning instead.
    pod = spec.security_context.app_armor_profile if spec.security_context is not None else None
    if pod is None or pod != parse_app_armor_annotation(annotations[key]):
        field.key(key).warn(APP_ARMOR_DEPRECATED)


def parse_app_armor_annotation(annotation: str) -> v1.AppArmorProfile | None:
    """Converts an AppArmor annotation to a profile. Returns None if the annotation is invalid."""
    if annotation == "unconfined":
        return v1.AppArmorProfile(type="Unconfined")
    if annotation == "runtime/default":
        return v1.AppArmorProfile(type="RuntimeDefault")
    kind, _, profile = annotation.partition("/")
    if (
        kind == "localhost"
        and profile
        and profile == profile.strip()
        and len(profile) <= _MAX_APPARMOR_PROFILE_LENGTH
    ):
        return v1.AppArmorProfile(type="Localhost", localhost_profile=profile)
    return None


def _warn_about_container_ports(ports: Iterable[tuple[Field, v1.ContainerPort]]) -> None:
    seen: dict[tuple[int, str], list[tuple[Field, v1.ContainerPort]]] = {}
    for at, port in ports:
        if port.host_ip and not port.host_port:
            at.warn(f"hostIP set without hostPort: {_format_port(port)}")
        others = seen.setdefault((port.container_port, port.protocol), [])
        for other_field, other in others[:_MAX_PORT_COMPARISONS]:
            if kind := _classify_port_conflict(port, other):
                at.warn(f"{kind} port definition with {other_field}")
        others.append((at, port))
    named: dict[str, Field] = {}
    for at, port in ports:
        if port.name in named:
            first = named[port.name]
            at.warn(
                f"duplicate port name {quote(port.name)} with {first}, "
                f"services and probes that select ports by name will use {first}"
            )
        elif port.name:
            named[port.name] = at


def _classify_port_conflict(port: v1.ContainerPort, other: v1.ContainerPort) -> str:
    """Returns the kind of conflict between two definitions of a container port, or an empty string."""
    if port.host_ip == other.host_ip and port.host_port == other.host_port:
        return "duplicate"
    if not port.host_port or not other.host_port:
        return "overlapping"
    if port.host_port == other.host_port and bool(port.host_ip) is not bool(other.host_ip):
        return "dangerously ambiguous"
    return ""


def _format_port(port: v1.ContainerPort) -> str:
    """Formats the port as Go prints it."""
    return (
        f"{{Name:{port.name} HostPort:{port.host_port} ContainerPort:{port.container_port} "
        f"Protocol:{port.protocol} HostIP:{port.host_ip}}}"
    )
