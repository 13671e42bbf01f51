"""Records the Event that names what a pod with programs asks for and does not get."""

import os
from collections.abc import Iterable

from kube.api.types.core_v1 import ConfigMap, Container, Pod, Secret
from kube.cri.programs.mount_paths import select_hiding_paths
from kube.cri.programs.processes.rewriting import is_safe_env_var
from kube.cri.programs.rules import ImageRule, ProgramKind
from kube.cri.programs.runner import HostProgramRunner
from kube.kubelet import events
from kube.kubelet.container import all_containers
from kube.kubelet.node.state import NodeState
from kube.kubelet.objects.data import read_string_data
from kube.kubelet.programs import unsupported


class UnsupportedFieldReporter:
    """``has_containers`` means that the node runs host programs in real containers."""

    def __init__(self, programs: HostProgramRunner, node: NodeState, *, has_containers: bool) -> None:
        self._programs = programs
        self._node = node
        self._has_containers = has_containers
        self._reported: dict[str, str] = {}
        """The last message, by the pod's UID."""

    async def report(self, pod: Pod, further: Iterable[str] = ()) -> None:
        """Records the Event, unless the pod has an equal one. Raises ApiError or RuntimeServiceError."""
        gaps = [*await self._list_unsupported(pod), *further]
        rules = (self._programs.find_image_rule(each.image) for each in all_containers(pod.spec))
        could_have_containers = not (self._has_containers or self._programs.network.is_virtual)
        if gaps and could_have_containers and any(each is not None and each.is_process for each in rules):
            gaps.append("on Linux, --runtime process runs the programs in containers")
        message = "; ".join(gaps)
        if message and self._reported.get(pod.metadata.uid) != message:
            self._reported[pod.metadata.uid] = message
            self._node.record_warning(events.pod_reference(pod), events.UNSUPPORTED_BY_PROGRAM, message)

    def forget_pod(self, uid: str) -> None:
        self._reported.pop(uid, None)

    async def _list_unsupported(self, pod: Pod) -> list[str]:
        found: list[str] = []
        programs: dict[str, ProgramKind] = {}
        processes: dict[str, ImageRule] = {}
        for container in all_containers(pod.spec):
            rule = self._programs.find_image_rule(container.image)
            if rule is None:
                continue
            programs[container.name] = rule.kind
            if rule.is_process and not self._programs.network.is_virtual:
                processes[container.name] = rule
            if changed := unsupported.describe_changed_command(container, rule):
                found.append(f"in {container.name}, {changed}")
            # Such a pod can succeed without its work, so an Event is too easy to miss.
            if rule.is_process and (
                text := changed or "".join(unsupported.iter_ignored_command(container, rule.kind))
            ):
                self._programs.output.warn_once(
                    (container.image, container.name, text),
                    f"In {pod.metadata.name}/{container.name}, {text}",
                )
            is_restricted = rule.is_process and not rule.host_image
            if is_restricted and (dropped := await self._list_dropped_variables(pod, container)):
                found.append(
                    f"in {container.name}, {', '.join(dropped)} can be set only by the image rule's environment, "
                    "to protect the host"
                )
            if self._has_containers and is_restricted:
                paths = [each.mount_path for each in container.volume_mounts]
                found += (
                    f"in {container.name}, a volume at {path} would hide programs of the host, so only "
                    "variables and arguments lead to it: make the rule a host image to mount it there"
                    for path in select_hiding_paths(rule, paths, os.environ)
                )
            if self._has_containers:
                list_gaps = (
                    unsupported.iter_ignored_process_fields if rule.run else unsupported.iter_ignored_command
                )
                found += (f"in {container.name}, {each}" for each in list_gaps(container, rule.kind))
        if not self._has_containers:
            found += unsupported.list_unsupported_fields(
                pod, programs, processes, limits_memory=self._programs.fits_machine
            )
        elif "coroutine" in programs.values():
            found += unsupported.iter_ignored_pod_fields(pod.spec)
        return found

    async def _list_dropped_variables(self, pod: Pod, container: Container) -> list[str]:
        names = {each.name for each in container.env}
        for source in container.env_from:
            if (reference := source.config_map_ref or source.secret_ref) is not None:
                kind = Secret if source.config_map_ref is None else ConfigMap
                data = await read_string_data(self._node.objects.reader, kind, reference.name, pod)
                names |= {f"{source.prefix}{key}" for key in data}
        return sorted(name for name in names if not is_safe_env_var(name))
