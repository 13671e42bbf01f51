"""Manages what real containers need on a node: pod directories, cgroups and Service environment variables.

Semantics: pkg/kubelet/cm, and ``RuntimeHelper`` of pkg/kubelet/container.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping
from math import inf
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod, Service
from kube.api.types.node_v1 import RuntimeClass
from kube.apimachinery.quantity import Quantity, value
from kube.client.typed import TypedClient
from kube.cri.interface import (
    ContainerConfig,
    ContainerState,
    Image,
    Mount,
    PodSandboxConfig,
    PodStatus,
    RuntimeServiceError,
)
from kube.cri.linux import LinuxContainerConfig, LinuxContainerResources, LinuxPodSandboxConfig
from kube.cri.node_runtime import NodeRuntime
from kube.kubelet.config import DEFAULT_CAPACITY, KubeletConfig
from kube.kubelet.container import all_containers
from kube.kubelet.containers.cgroups import CgroupManager
from kube.kubelet.containers.linux_resources import (
    build_linux_container_resources,
    build_pod_cgroup_resources,
    cgroup_parent,
)
from kube.kubelet.containers.network import (
    build_hosts_file,
    build_pod_dns_config,
    build_port_mappings,
    kernel_hostname,
    parse_resolv_conf,
)
from kube.kubelet.containers.security_context import (
    build_container_security_context,
    sandbox_security_context,
    verify_run_as_non_root,
)
from kube.kubelet.containers.service_environment import MASTER, build_service_env_vars
from kube.kubelet.containers.termination import read_termination_message
from kube.kubelet.node.devices import reject_pod_if_it_needs_devices

ETC_HOSTS_PATH: Final = "/etc/hosts"
_POD_TMPFS_ROOT: Final = Path("/run/kubelet/pods")
_REMOVE_SCRIPT: Final = """
for place in "$1"/volume-subpaths/*/*/* "$1"/volumes/*; do
  if mountpoint -q "$place"; then umount "$place" 2>/dev/null || umount -l "$place" || exit; fi
done
rm -rf --one-file-system -- "$@"
"""
"""A shell script that unmounts a pod's volumes and removes its directories. If an unmount fails, it removes
nothing.

The script runs in the node's Linux namespaces. Outside of them, a non-root process can't delete files that
belong to a container's user.
"""


class ContainerManager:
    """Manages the directories and cgroups of a node's pods. ``root`` is the node's directory."""

    def __init__(
        self,
        config: KubeletConfig,
        root: Path,
        machine: NodeRuntime,
        client: TypedClient,
        *,
        isolate: Callable[[Pod, tuple[str, ...]], Awaitable[None]],
    ) -> None:
        self._config = config
        self.root = root
        self._cgroup_root = machine.cgroup_root
        self._client = client
        self.machine = machine.machine
        self._run = machine.machine.run
        self._runtime = machine.runtime
        self._streams = machine.streams
        self._resolv_conf = machine.build_resolv_conf
        self.isolate = isolate
        """A callback that enforces NetworkPolicies for the IP addresses of a new sandbox. It raises
        RuntimeServiceError on failure.
        """
        self._cgroups = CgroupManager()
        self._limits: dict[tuple[str, str], LinuxContainerResources] = {}
        """The limits that the runtime enforces, keyed by pod UID and container name."""
        self._pod_cgroup_limits: dict[str, LinuxContainerResources | None] = {}
        """The limits of each pod's cgroup, by pod UID. The value is None while a resize is in progress."""
        capacity = {**DEFAULT_CAPACITY, **config.capacity}
        self._memory = value(Quantity(capacity["memory"]))

    def pod_directory(self, uid: str) -> Path:
        return self.root / "pods" / uid

    def pod_tmpfs_directory(self, uid: str) -> Path:
        """Returns the pod's in-memory directory, as a path inside the node."""
        return _POD_TMPFS_ROOT / uid

    def log_directory(self, pod: Pod) -> Path:
        metadata = pod.metadata
        return self.root / "logs" / f"{metadata.namespace}_{metadata.name}_{metadata.uid}"

    def build_sandbox_config(self, pod: Pod, config: PodSandboxConfig) -> tuple[PodSandboxConfig, str]:
        """Returns the complete sandbox configuration for a pod, and a DNS warning or an empty string. Raises
        ValueError.
        """
        domain, metadata, context = self._config.cluster_domain, pod.metadata, pod.spec.security_context
        of_node = parse_resolv_conf(self._resolv_conf())
        dns, warning = build_pod_dns_config(pod, self._config.cluster_dns, domain, of_node)
        sysctls = () if context is None else context.sysctls
        complete = replace(
            config,
            hostname="" if pod.spec.host_network else kernel_hostname(pod, domain),
            labels={
                **metadata.labels,
                "io.kubernetes.pod.name": metadata.name,
                "io.kubernetes.pod.namespace": metadata.namespace,
                "io.kubernetes.pod.uid": metadata.uid,
            },
            log_directory=str(self.log_directory(pod)),
            dns_config=dns,
            port_mappings=build_port_mappings(pod),
            linux=LinuxPodSandboxConfig(
                cgroup_parent=cgroup_parent(self._cgroup_root, pod),
                security_context=sandbox_security_context(pod),
                sysctls={each.name: each.value for each in sysctls},
                resources=build_pod_cgroup_resources(pod),
            ),
        )
        return complete, warning

    async def reject_pod_if_it_needs_devices(self, pod: Pod) -> None:
        """Raises an error if the pod needs a DRA driver or a device plugin. See ``kube.kubelet.node.devices``."""
        await reject_pod_if_it_needs_devices(self._client, pod)

    def prepare_pod(self, pod: Pod, config: PodSandboxConfig) -> None:
        """Creates the pod's directories and cgroup. Raises OSError."""
        self.pod_directory(pod.metadata.uid).mkdir(mode=0o750, parents=True, exist_ok=True)
        Path(config.log_directory).mkdir(parents=True, exist_ok=True)
        if config.linux.cgroup_parent:
            self._cgroups.create(config.linux.cgroup_parent, config.linux.resources)
            self._pod_cgroup_limits[pod.metadata.uid] = config.linux.resources

    async def get_runtime_handler(self, pod: Pod) -> str:
        """Returns the handler of the pod's RuntimeClass, or an empty string. Raises ApiError."""
        name = pod.spec.runtime_class_name
        return (await self._client.get(RuntimeClass, name)).handler if name else ""

    async def get_service_env_vars(self, pod: Pod) -> dict[str, str]:
        """Returns the pod's Service environment variables. Raises ApiError."""
        namespace, links = pod.metadata.namespace, pod.spec.enable_service_links is not False
        services = (await self._client.list(Service, namespace=namespace)).items if links else ()
        if namespace != MASTER[0] or not links:
            selector = f"metadata.name={MASTER[1]}"
            master = await self._client.list(Service, namespace=MASTER[0], field_selector=selector)
            services = (*master.items, *services)
        return build_service_env_vars(services, namespace, links=links)

    def build_container_config(
        self,
        pod: Pod,
        container: Container,
        config: ContainerConfig,
        image: Image | None,
        ips: tuple[str, ...],
        *,
        target_id: str = "",
    ) -> ContainerConfig:
        """Returns the complete configuration for a container whose volumes are already mounted. ``target_id``
        is the ID of the container whose PID namespace the new container joins. Raises ValueError or OSError.
        """
        uid, username = (0, "") if image is None or not image.username else (None, image.username)
        if image is not None and image.uid is not None:
            uid = image.uid
        if fault := verify_run_as_non_root(pod, container, uid, username):
            raise ValueError(fault)
        security = build_container_security_context(
            pod,
            container,
            uid=uid,
            username=username,
            profiles=self.root / "seccomp",
            target_id=target_id,
        )
        (self.log_directory(pod) / container.name).mkdir(parents=True, exist_ok=True)
        lifecycle = container.lifecycle
        limits = build_linux_container_resources(pod, container, self._memory)
        self._limits[pod.metadata.uid, container.name] = limits
        return replace(
            config,
            log_path=f"{container.name}/{config.attempt}.log",
            mounts=(*config.mounts, *self._mount_hosts_and_termination_log(pod, container, config, ips)),
            labels={
                "io.kubernetes.container.name": container.name,
                "io.kubernetes.pod.name": pod.metadata.name,
                "io.kubernetes.pod.namespace": pod.metadata.namespace,
                "io.kubernetes.pod.uid": pod.metadata.uid,
            },
            stdin=container.stdin,
            stdin_once=container.stdin_once,
            tty=container.tty,
            stop_signal="" if lifecycle is None else lifecycle.stop_signal or "",
            linux=LinuxContainerConfig(limits, security),
        )

    def _mount_hosts_and_termination_log(
        self, pod: Pod, container: Container, config: ContainerConfig, ips: tuple[str, ...]
    ) -> tuple[Mount, ...]:
        """Creates /etc/hosts and the termination message file, and returns their mounts."""
        mounts = []
        if all(mount.container_path != ETC_HOSTS_PATH for mount in config.mounts):
            path = self.pod_directory(pod.metadata.uid) / "etc-hosts"
            path.write_text(
                build_hosts_file(pod, ips, self._config.cluster_domain, _read_text_or_empty(ETC_HOSTS_PATH))
            )
            path.chmod(0o644)
            mounts.append(Mount(ETC_HOSTS_PATH, str(path)))
        if container.termination_message_path:
            path = self._termination_message_path(pod, container.name, config.attempt)
            path.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
            path.write_bytes(b"")
            path.chmod(0o666)
            mounts.append(Mount(container.termination_message_path, str(path)))
        return tuple(mounts)

    def _termination_message_path(self, pod: Pod, container: str, attempt: int) -> Path:
        return self.pod_directory(pod.metadata.uid) / "containers" / container / str(attempt)

    def add_termination_messages(self, pod: Pod, status: PodStatus, hooked: Collection[str]) -> PodStatus:
        """Adds the termination messages of exited containers to the status. ``hooked`` lists the containers
        that are still in their postStart hook; they are reported as not yet running.
        """
        spec = pod.spec
        policies = {each.name: each.termination_message_policy for each in all_containers(spec)}
        containers = []
        for each in status.containers:
            found = each
            if each.state is ContainerState.EXITED:
                path = self._termination_message_path(pod, each.name, each.attempt)
                message = read_termination_message(path, policies.get(each.name, ""), each)
                if message:
                    text = f"{each.message}: {message}" if each.message else message
                    found = replace(each, message=text)
            elif each.id in hooked:
                found = replace(each, state=ContainerState.CREATED)
            containers.append(found)
        return replace(status, containers=tuple(containers))

    async def apply_resized_container_limits(
        self, pod: Pod, status: PodStatus, waiting: Collection[str]
    ) -> None:
        """Applies the pod's current limits to its running containers, except the IDs in ``waiting``, which
        will restart. Raises RuntimeServiceError or OSError.
        """
        uid, changed = pod.metadata.uid, []
        for container in all_containers(pod.spec):
            known = status.find_container_status(container.name)
            if known is not None and known.state is ContainerState.RUNNING and known.id not in waiting:
                key, limits = (
                    (uid, container.name),
                    build_linux_container_resources(pod, container, self._memory),
                )
                if self._limits.setdefault(key, known.resources or limits) != limits:
                    changed.append((known.id, key, limits))
        parent, whole = cgroup_parent(self._cgroup_root, pod), build_pod_cgroup_resources(pod)
        if not changed and not waiting and (not parent or self._pod_cgroup_limits.get(uid) == whole):
            return
        old = self._pod_cgroup_limits.get(uid)
        # The pod's usage says nothing if a container is about to restart, and to free its memory.
        is_checked = not waiting and old is not None and _is_memory_lowered(old, whole)
        await self._check_usage_below_memory_limits(
            uid,
            whole.memory_limit_in_bytes if is_checked else 0,
            {
                key[1]: limits.memory_limit_in_bytes
                for _, key, limits in changed
                if _is_memory_lowered(self._limits[key], limits)
            },
        )
        if parent and self._pod_cgroup_limits.get(uid, whole) is not None:
            self._cgroups.create(parent, LinuxContainerResources(cpu_shares=whole.cpu_shares))
            self._pod_cgroup_limits[uid] = None
        for container_id, key, limits in changed:
            await self._runtime.update_container_resources(container_id, limits)
            self._limits[key] = limits
        if parent and not waiting:
            # Remove the cgroups of exited containers, which could prevent lowering the pod's limits.
            for each in status.containers:
                if each.state is ContainerState.EXITED:
                    self._cgroups.remove(f"{parent}/{each.id}")
            self._cgroups.create(parent, whole)
            self._pod_cgroup_limits[uid] = whole

    async def _check_usage_below_memory_limits(
        self, uid: str, of_pod: int, of_containers: Mapping[str, int]
    ) -> None:
        """Raises RuntimeServiceError if the pod or a container uses more memory than its lowered limit, because
        the kernel would kill a process. ``of_pod`` is 0 if the pod's limit needs no check.
        """
        stats = await self._runtime.list_pod_sandbox_stats() if of_pod or of_containers else ()
        for pod in (each for each in stats if each.uid == uid):
            checks = [
                (f'container "{each.name}"', of_containers.get(each.name, 0), each.memory)
                for each in pod.containers
            ]
            for what, limit, memory in (("pod", of_pod, pod.memory), *checks):
                used = 0 if memory is None else memory.usage_bytes or 0
                if 0 < limit <= used:
                    raise RuntimeServiceError(
                        f"cannot decrease memory limits: attempting to set {what} memory limit ({limit}) "
                        f"below current usage ({used})"
                    )

    async def remove(self, pod: Pod) -> None:
        """Removes the files, ports and cgroups of a terminated pod. Raises RuntimeServiceError or OSError."""
        uid = pod.metadata.uid
        self._streams.close_pod_ports(uid)
        self._pod_cgroup_limits.pop(uid, None)
        for container in all_containers(pod.spec):
            self._limits.pop((uid, container.name), None)
        folders = self.pod_directory(uid), self.pod_tmpfs_directory(uid), self.log_directory(pod)
        await self._run("sh", "-c", _REMOVE_SCRIPT, "sh", *[str(each.absolute()) for each in folders])
        if parent := cgroup_parent(self._cgroup_root, pod):
            self._cgroups.remove(parent)


def _is_memory_lowered(old: LinuxContainerResources, new: LinuxContainerResources) -> bool:
    return 0 < new.memory_limit_in_bytes < (old.memory_limit_in_bytes or inf)


def _read_text_or_empty(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
