"""Finds what a container asks for and its program can't honour. Such a container does not start. Does no I/O."""

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import PurePath
from typing import Final

from kube.api.types.core_v1 import (
    Container,
    Lifecycle,
    LifecycleHandler,
    PodSecurityContext,
    PodSpec,
    Probe,
    SecurityContext,
)
from kube.cri.programs.app_servers import listens_on_loopback, serves_app
from kube.cri.programs.code_variables import loads_code
from kube.cri.programs.rule_mounts import is_within
from kube.cri.programs.rules import IgnorableField, ImageRule
from kube.cri.simulated.exec_commands import parse_command
from kube.cri.simulated.wait_loops import is_wait_loop
from kube.kubelet.volumes.files import mount_path

INTERPRETER_PATTERN: Final = re.compile(r"python[\d.]*|(ba)?sh|node|npm|java|ruby|php|uv|celery|alembic")
_OWN_HOSTS: Final = ("", "localhost", "127.0.0.1", "::1")
_HOST_IMAGE: Final = "Set hostImage: true in the rule to run it"

_Gap = tuple[IgnorableField, str]
"""A field, and why it can't be honoured, with the remedy."""


def explain_refusal(
    spec: PodSpec,
    container: Container,
    rule: ImageRule,
    *,
    is_virtual: bool,
    allows_exec: Callable[[str], bool] | None,
) -> str:
    """Returns an empty string if the container may start. Only real nodes have ``allows_exec``."""
    runs_commands = rule.host_image and not is_virtual
    is_on_real_node = allows_exec is not None
    remedy = _HOST_IMAGE if rule.is_process and not is_virtual else "Take that command out of the pod"
    gaps: list[_Gap] = []
    if not runs_commands and _is_command_displaced(spec, container, rule):
        gaps.append(("command", f"the rule's program would run in place of the pod's command. {remedy}"))
    if not (is_virtual or is_on_real_node) and _is_unreachable_app(spec, container, rule):
        reason = "on Kubernetes, no other pod or probe could reach a server on 127.0.0.1"
        gaps.append(("command", f"{reason}. Let the pod's command listen on 0.0.0.0"))
    paths = [mount_path(each) for each in container.volume_mounts]
    folder = container.working_dir.rstrip("/")
    is_in_volume = any(f"{folder}/".startswith(f"{each}/") for each in paths)
    if is_in_volume and rule.is_process and not (is_virtual or rule.host_image or rule.working_dir == folder):
        remedy_in_rule = f"Set workingDir: {folder} in the rule, and name its script by an absolute path"
        gaps.append(("workingDir", f"the program would not run in its volume. {remedy_in_rule}"))
    for name, handler in _list_handlers(container).items():
        # The cluster neither starts nor stops the server at an address, so only what prepares it matters.
        is_dispensable = bool(rule.address) and name != "postStart"
        if handler.exec is not None and not (runs_commands or is_dispensable):
            command = handler.exec.command
            is_allowed = allows_exec is not None and allows_exec(command[0])
            if not is_allowed and parse_command(command, paths) is None:
                gaps.append((name, f"the command of {name} would not run. {remedy}"))
        action = handler.http_get or handler.tcp_socket
        if action is not None and action.host not in _OWN_HOSTS and not is_on_real_node:
            gaps.append((name, f"{name} can't connect to {action.host}. Remove its host"))
    if not rule.address and (rule.run or not is_on_real_node):
        gaps += _iter_name_gaps(spec)
        gaps += _iter_permission_gaps(spec, container)
        if container.volume_devices:
            gaps.append(
                ("volumeDevices", "the program would get no block device. Use a real node and a process")
            )
    if container.stdin_once and not rule.address and (rule.run or is_virtual):
        gaps.append(("stdinOnce", "the program would not get its input. Run it as a process, on real time"))
    refused = [(field, text) for field, text in gaps if field not in rule.ignore]
    if not refused:
        return ""
    fields = ", ".join(dict.fromkeys((*rule.ignore, *(field for field, _ in refused))))
    reasons = ". Also, ".join(text for _, text in refused)
    return (
        f"{reasons}. To start the container without that, set ignore: [{fields}] in the rule for {rule.image}"
    )


def explain_refused_variables(rule: ImageRule, container: Container, variables: Mapping[str, str]) -> str:
    """A ``command`` rule allows only its own program, so a pod must not make that load other code."""
    if rule.kind != "command" or not rule.is_process:
        return ""
    names = set(filter(loads_code, variables))
    if _leads_into_volume(variables.get("PYTHONPATH", ""), container):
        names.add("PYTHONPATH")
    refused = sorted(names - rule.environment.keys())
    if not refused:
        return ""
    return (
        f"the pod sets {', '.join(refused)}, which could make this machine run other code. "
        f"Set that in the environment of the rule for {rule.image}, or set hostImage: true there"
    )


def _leads_into_volume(search_path: str, container: Container) -> bool:
    folders = [posixpath.normpath(f"/{each.lstrip('/')}") for each in search_path.split(":") if each]
    return any(is_within(folder, mount_path(each)) for folder in folders for each in container.volume_mounts)


def explain_simulated_init_container(
    spec: PodSpec, container: Container, rules: Mapping[str, ImageRule]
) -> str:
    """Takes a container without a rule, and the rules of the pod's others. A program may need what it prepares."""
    if not _is_init_container(spec, container) or waits_for_services(spec, container):
        return ""
    waiting = [each for each in rules.values() if not each.address and "initContainers" not in each.ignore]
    if not waiting or parse_command((*container.command, *container.args), ()) is not None:
        return ""
    return (
        f"the init container would not run, because its image has no rule. Add one, such as "
        f"--program '{container.image}=host-image'. To only simulate it, set ignore: [initContainers] in the "
        f"rule for {waiting[0].image}"
    )


def waits_for_services(spec: PodSpec, container: Container) -> bool:
    return _is_init_container(spec, container) and is_wait_loop((*container.command, *container.args))


def _is_init_container(spec: PodSpec, container: Container) -> bool:
    """A sidecar does not count, because it never reports success."""
    return container.restart_policy != "Always" and any(
        each.name == container.name for each in spec.init_containers
    )


def _is_meant_to_end(spec: PodSpec, container: Container) -> bool:
    return (container.restart_policy or spec.restart_policy) != "Always" or _is_init_container(
        spec, container
    )


def _is_command_displaced(spec: PodSpec, container: Container, rule: ImageRule) -> bool:
    if not container.command:
        return False
    words = (*container.command, *container.args)
    if rule.app:
        return not serves_app(words, rule.app) and f"kube program {rule.app}" not in " ".join(words)
    if not rule.command:  # a server can stand in for another, but not for a task
        return _is_meant_to_end(spec, container) and "kube program " not in " ".join(words)
    of_rule = [PurePath(each).name.removesuffix(".exe") for each in rule.argv]
    of_pod = [PurePath(each).name.removesuffix(".exe") for each in container.command]
    if of_pod[: len(of_rule)] == of_rule:
        return False
    # The rule may stand for the image's executable, as `python worker.py` does for /bin/worker.
    is_named = PurePath(of_pod[0]).stem in (PurePath(each).stem for each in of_rule)
    return not is_named or (len(of_rule) > 1 and bool(INTERPRETER_PATTERN.fullmatch(of_pod[0])))


def _is_unreachable_app(spec: PodSpec, container: Container, rule: ImageRule) -> bool:
    """Simulated nodes reach every server on loopback. Another container of the pod may be this one's proxy."""
    has_sidecar = len(spec.containers) > 1 or any(each.restart_policy for each in spec.init_containers)
    return bool(rule.app) and not has_sidecar and listens_on_loopback((*container.command, *container.args))


def _list_handlers(container: Container) -> dict[IgnorableField, Probe | LifecycleHandler]:
    lifecycle = container.lifecycle or Lifecycle()
    handlers: dict[IgnorableField, Probe | LifecycleHandler | None] = {
        "startupProbe": container.startup_probe,
        "readinessProbe": container.readiness_probe,
        "livenessProbe": container.liveness_probe,
        "postStart": lifecycle.post_start,
        "preStop": lifecycle.pre_stop,
    }
    return {name: handler for name, handler in handlers.items() if handler is not None}


def _iter_permission_gaps(spec: PodSpec, container: Container) -> Iterator[_Gap]:
    """A program runs as the user who owns all volumes. In a container, root would own them."""
    own = container.security_context or SecurityContext()
    of_pod = spec.security_context or PodSecurityContext()
    user = of_pod.run_as_user if own.run_as_user is None else own.run_as_user
    if not user or of_pod.fs_group is not None:
        return
    group = of_pod.run_as_group if own.run_as_group is None else own.run_as_group
    may_be_in_root_group = not group or 0 in of_pod.supplemental_groups
    readable = 0o044 if may_be_in_root_group else 0o004
    mounted = {each.name for each in container.volume_mounts}
    for volume in spec.volumes:
        source = volume.secret or volume.config_map
        if source is None or volume.name not in mounted:
            continue
        modes = [source.default_mode if each.mode is None else each.mode for each in source.items]
        if not any(mode is None or mode & readable for mode in modes or [source.default_mode]):
            reason = f"on Kubernetes, the user {user} could read no file of the volume {volume.name}"
            yield "securityContext", f"{reason}. Give the pod an fsGroup"


def _iter_name_gaps(spec: PodSpec) -> Iterator[_Gap]:
    """Without these fields, a name would lead to another server. The resolver's options change no address."""
    remedy = "Run the program as a process, with --runtime process"
    if spec.host_aliases:
        yield "hostAliases", f"hostAliases would have no effect. {remedy}"
    if spec.dns_config is not None and (spec.dns_config.nameservers or spec.dns_config.searches):
        yield "dnsConfig", f"dnsConfig would have no effect. {remedy}"
