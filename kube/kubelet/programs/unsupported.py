"""Lists the fields of a pod that have no effect on a coroutine or a host program. Does no I/O."""

import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import PurePath
from typing import Final

from kube.api.types.core_v1 import (
    Container,
    Lifecycle,
    LifecycleHandler,
    Pod,
    PodSecurityContext,
    PodSpec,
    Probe,
    SecurityContext,
    Volume,
)
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.cri.programs.rules import ImageRule, ProgramKind
from kube.cri.simulated.exec_commands import parse_command
from kube.kubelet.container import all_containers
from kube.kubelet.volumes.files import mount_path
from kube.kubelet.volumes.plugins.projected import has_projected_files

_INTERPRETER_PATTERN: Final = re.compile(r"python[\d.]*|(ba)?sh|node|npm|java|ruby|php|uv|celery|alembic")
_OWN_HOSTS: Final = ("", "localhost", "127.0.0.1", "::1")


def list_unsupported_fields(
    pod: Pod,
    programs: Mapping[str, ProgramKind],
    processes: Mapping[str, ImageRule] = EMPTY_MAP,
    *,
    limits_memory: bool = False,
) -> list[str]:
    """Describes a pod on a simulated node. ``programs`` has its containers that run a program, by name.
    ``processes`` has those that are processes of the host, which report their missing mounts themselves.
    """
    found = list(iter_ignored_pod_fields(pod.spec))
    for container in all_containers(pod.spec):
        if container.name not in programs:
            found.append(f"the container {container.name} has no program, and is only simulated")
            continue
        kind = programs[container.name]
        rule = processes.get(container.name)
        gaps = (
            *iter_ignored_process_fields(
                container, kind, rule.mounts if rule else (), limits_memory=limits_memory and rule is not None
            ),
            *_iter_port_gaps(container),
            *_iter_handler_gaps(container, kind),
            *_iter_mount_gaps(pod.spec, container, kind, is_process=rule is not None),
        )
        found += (f"in {container.name}, {each}" for each in gaps)
    return found


def is_supported_volume(volume: Volume) -> bool:
    sources = (volume.empty_dir, volume.persistent_volume_claim, volume.ephemeral)
    return has_projected_files(volume) or any(each is not None for each in sources)


def iter_ignored_pod_fields(spec: PodSpec) -> Iterator[str]:
    fields = {
        "securityContext": spec.security_context not in (None, PodSecurityContext()),
        "resources.limits": spec.resources is not None and spec.resources.limits,
        "resourceClaims": spec.resource_claims,
        "runtimeClassName": spec.runtime_class_name,
        "hostUsers": spec.host_users is False,
        "hostNetwork": spec.host_network,
        "hostAliases": spec.host_aliases,
        "dnsConfig": spec.dns_config is not None,
        "dnsPolicy": spec.dns_policy in ("Default", "None"),
    }
    return (f"{name} has no effect" for name, is_set in fields.items() if is_set)


def iter_ignored_command(container: Container, kind: ProgramKind) -> Iterator[str]:
    if container.command and "kube program " not in " ".join(container.command):
        if kind == "coroutine":
            yield "command has no effect"
        elif kind == "module":
            yield "command has no effect unless the rule is a host image"


def describe_changed_command(container: Container, rule: ImageRule) -> str:
    """Says how a rule's command displaces the pod's, and how to prevent that. Arguments may be secret, so it has none."""
    if not rule.command:
        return ""
    program = PurePath(rule.argv[0]).name.removesuffix(".exe")
    if container.command:
        own = PurePath(container.command[0]).name
        if rule.host_image or (len(rule.argv) == 1 and own == program):
            return ""
        return (
            f"the rule's whole command replaces the first word of the pod's command ({own}): "
            "to run the pod's command as it is written, set hostImage: true in the rule"
        )
    first = PurePath(container.args[0]).name if container.args else ""
    if len(rule.argv) > 1 and (first == program or _INTERPRETER_PATTERN.fullmatch(first)):
        return (
            f"args are appended to the rule's command ({program}), as to an ENTRYPOINT: "
            f"to run {first} instead, move them to command"
        ) + ("" if rule.host_image else ", and set hostImage: true in the rule")
    return ""


def iter_ignored_process_fields(
    container: Container, kind: ProgramKind, rule_mounts: Iterable[str] = (), *, limits_memory: bool = False
) -> Iterator[str]:
    yield from iter_ignored_command(container, kind)
    paths = (*map(mount_path, container.volume_mounts), *rule_mounts)
    is_mounted = any(f"{container.working_dir}/".startswith(f"{each}/") for each in paths)
    fields = {
        "securityContext": container.security_context not in (None, SecurityContext()),
        "resources.limits": container.resources.limits and not limits_memory,
        "workingDir": container.working_dir and not (kind == "image" and is_mounted),
        "stdin": container.stdin,
        "tty": container.tty,
        "volumeDevices": container.volume_devices,
        "stopSignal": container.lifecycle is not None and container.lifecycle.stop_signal,
    }
    yield from (f"{name} has no effect" for name, is_set in fields.items() if is_set)
    if limits_memory:
        yield from (
            f"the limit of {name} has no effect" for name in container.resources.limits if name != "memory"
        )


def _iter_port_gaps(container: Container) -> Iterator[str]:
    for port in container.ports:
        if port.protocol != "TCP":
            yield f"the {port.protocol} port {port.container_port} receives no traffic"
        elif port.host_port:
            yield f"the hostPort {port.host_port} is not opened"


def _iter_handler_gaps(container: Container, kind: ProgramKind) -> Iterator[str]:
    lifecycle = container.lifecycle or Lifecycle()
    handlers: dict[str, Probe | LifecycleHandler | None] = {
        "startupProbe": container.startup_probe,
        "readinessProbe": container.readiness_probe,
        "livenessProbe": container.liveness_probe,
        "postStart": lifecycle.post_start,
        "preStop": lifecycle.pre_stop,
    }
    paths = [mount_path(each) for each in container.volume_mounts]
    for name, handler in handlers.items():
        if handler is None:
            continue
        if (
            handler.exec is not None
            and kind != "image"
            and parse_command(handler.exec.command, paths) is None
        ):
            yield f"the command of {name} is not run, and counts as a success"
        action = handler.http_get or handler.tcp_socket
        if action is not None and action.host not in _OWN_HOSTS:
            yield f"{name} connects to the pod instead of {action.host}"


def _iter_mount_gaps(
    spec: PodSpec, container: Container, kind: ProgramKind, *, is_process: bool
) -> Iterator[str]:
    volumes = {each.name: each for each in spec.volumes}
    for mount in container.volume_mounts:
        volume = volumes[mount.name]
        path = mount_path(mount)
        is_host_path = kind == "image" and volume.host_path is not None and not mount.sub_path_expr
        if not is_supported_volume(volume) and not is_host_path:
            yield f"{path} is not mounted, because of the type of the volume {volume.name}"
            continue
        claim = volume.persistent_volume_claim
        is_read_only = (mount.read_only and not has_projected_files(volume)) or (
            claim is not None and claim.read_only
        )
        if is_read_only and not is_process:
            yield f"{path} is writable despite readOnly"
        if volume.empty_dir is not None and (volume.empty_dir.size_limit or volume.empty_dir.medium):
            yield f"{path} is on disk, and has no size limit"
        for outer in map(mount_path, container.volume_mounts):
            if path.startswith(f"{outer}/") and not is_process:
                yield f"{path} is found only by its full path, and not in the directory of {outer}"
