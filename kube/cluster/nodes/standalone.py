"""Runs a node in its own process. ``kube kubelet`` and ``kube join`` share this code."""

import errno
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from functools import cache, partial
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kube.actors.node.kubelet_api import KubeletApi
from kube.actors.node.machine import KubeletNode
from kube.actors.runtime.system import ActorSystem
from kube.actors.volume_reclaimer import VolumeReclaimer
from kube.api.helpers.nodes import KUBELET_PORT
from kube.api.helpers.volumes import pod_pvc_keys
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apiserver.server import ListenError
from kube.base.clock import Clock
from kube.base.logging import USER, get_logger
from kube.base.private_files import mark_secret
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient
from kube.cluster.nodes.assembly import assemble_nodes
from kube.cluster.nodes.control_plane import ControlPlane, add_taint
from kube.cluster.nodes.errors import NodeError
from kube.cluster.ownership import node_owner
from kube.cri.interface import RuntimeUnavailableError
from kube.cri.programs.directories import VOLUMES_DIR_NAME, PodDirectories
from kube.cri.programs.isolation import needs_container
from kube.cri.programs.rules import ImageRule
from kube.cri.registries import RegistrySettings
from kube.cri.runtimes import SIMULATED, choose_runtime_for_rules
from kube.kubelet.config import KubeletConfig
from kube.kubelet.volumes.provisioned import ProvisionedVolumes
from kube.sdk.programs.program import PodProgram
from kube.store.wal.disk import DirectoryLockedError, OsDisk

if TYPE_CHECKING:
    from kube.cri.programs.runner import HostProgramRunner


async def start_node(
    system: ActorSystem,
    transport: HTTPTransport,
    stack: AsyncExitStack,
    config: KubeletConfig,
    port: int | None,
    *,
    folder: Path | None = None,
    lasting: bool = False,
    rules: Sequence[ImageRule] = (),
    registries: RegistrySettings | None = None,
    assume_success: bool = False,
    taint: bool | None = None,
    image_dir: Path | None = None,
) -> KubeletApi:
    """Starts the node and returns once its Node is registered. Raises NodeError.

    - ``port`` is the kubelet's port. It defaults to 10250, or to a free port if 10250 is taken.
    - ``folder`` holds the files of pods and volumes. It comes from ``lock_node_directory``.
    - ``lasting`` makes real containers outlive this process.
    - ``rules`` select the host programs that pods may run.
    - ``taint`` says whether a pod must tolerate a taint. By default, it must if it could be simulated on a real
      Kubernetes that has other nodes.
    - ``image_dir`` holds the images of real containers, which need it.

    Close ``stack`` only after the actor system has stopped.
    """
    client, rng = TypedClient(transport), system.rng
    name, owner = config.node_name, node_owner.describe_owner(folder)
    plane = await _identify_control_plane(transport)
    # A runtime that is chosen automatically still simulates the pods without a rule.
    if config.runtime in ("", SIMULATED):
        await _refuse_foreign_node(client, plane, name)
        if taint is None:
            taint = await plane.needs_taint(client, (name,))
    if taint:
        config = add_taint(config)
    is_automatic = not config.runtime and any(map(needs_container, rules))
    if is_automatic:
        try:
            config = replace(config, runtime=(await choose_runtime_for_rules(rules, folder)).name)
        except RuntimeUnavailableError as error:
            raise NodeError(str(error)) from None
    await _take_over_node(client, config, system.clock, folder)
    if folder is not None and (rules or config.runtime not in ("", SIMULATED)):
        with suppress(ApiError):
            await _warn_of_missing_volumes(client, name, folder)
    config = replace(config, annotations={**config.annotations, node_owner.OWNER: owner})
    if not lasting:
        stack.push_async_callback(node_owner.release, client, name, owner, system.clock)
    api = KubeletApi(client, transport.connection.ca, system.clock, rng.fork("certificates"))
    stack.push_async_callback(api.aclose)
    config = replace(config, port=await start_kubelet_api_listener(api, config.node_ip, port))
    programs = open_volumes = None
    if rules:
        programs = await _create_program_runner(system.clock, transport, rules, name, folder)
        stack.push_async_callback(programs.aclose)
        open_volumes = cache(partial(_open_volumes, system, transport, programs.directories))
        if folder is not None and (folder / VOLUMES_DIR_NAME).is_dir() and config.runtime in ("", SIMULATED):
            open_volumes()
    shared = assemble_nodes(
        system,
        rng,
        client,
        lambda _: transport,
        is_standalone=True,
        assume_success=assume_success,
        records=plane.choose_records(rules),
        programs=programs,
        open_volumes=open_volumes,
    )
    stack.push_async_callback(shared.broadcaster.aclose)
    if config.runtime in ("", SIMULATED):
        node: KubeletNode = shared.create_node(plane.adapt_config(config))
    else:
        from kube.cluster.nodes.real_node import create_real_node  # noqa: PLC0415  # lazy import: not needed for simulated nodes

        assert image_dir is not None, "real containers need a directory for images"
        node = await create_real_node(
            system,
            transport,
            stack,
            config,
            shared,
            kubelet_api=api,
            folder=folder,
            image_dir=image_dir,
            lasting=lasting,
            registries=registries,
            is_automatic=is_automatic,
        )
    await node.start(system)
    system.components.spawn(partial(node_owner.OwnerWatcher, client, name, owner), name=f"owner-{name}")
    # A node with real containers serves the kubelet API already. For any other node, start serving it now.
    if api.kubelet is None and node.server is not None:
        if certificate := plane.sign_serving_certificate(system):
            api.use_certificate(certificate)
        api.serve(node.server, node.config)
    return api


async def _identify_control_plane(transport: HTTPTransport) -> ControlPlane:
    """A joined node must also start while the API server is down. Its Node keeps the taints that it has."""
    try:
        return await ControlPlane.identify(transport)
    except ApiError:
        return ControlPlane()


async def _refuse_foreign_node(client: TypedClient, plane: ControlPlane, name: str) -> None:
    """Raises NodeError if a real kubelet may have registered the name."""
    if not plane.is_real:
        return
    with suppress(ApiError):
        if node_owner.OWNER not in (await client.get(Node, name)).metadata.annotations:
            raise NodeError(
                f"the cluster has a node {name} already, whose pods would be simulated: choose another --node-name"
            )


async def _create_program_runner(
    clock: Clock, transport: HTTPTransport, rules: Sequence[ImageRule], name: str, folder: Path | None
) -> "HostProgramRunner":
    from kube.cri.programs.runner import HostProgramRunner  # noqa: PLC0415  # lazy import: few nodes run host programs

    directories = PodDirectories(None if folder is None else Path.cwd() / folder)
    connection = transport.connection
    runner = HostProgramRunner(
        rules, clock, lambda: (connection.server, connection.ca), PodProgram, directories=directories
    )
    if folder is not None:
        with suppress(ApiError):  # the node must also start while the API server is down
            pods = await TypedClient(transport).list(Pod, field_selector=f"spec.nodeName={name}")
            runner.recover({each.metadata.uid for each in pods})
    return runner


def _open_volumes(
    system: ActorSystem, transport: HTTPTransport, directories: PodDirectories
) -> ProvisionedVolumes:
    """From now on, the files of deleted PersistentVolumes are removed. Raises OSError or ValueError."""
    from kube.kubelet.programs.volumes import open_provisioned_volumes  # noqa: PLC0415  # lazy import: few nodes run host programs

    if directories.kept is None:
        raise ValueError(
            "the cluster would keep the PersistentVolume, but its files would be lost when this node stops: "
            "pass --data-dir to kube kubelet"
        )
    volumes = open_provisioned_volumes(directories)
    system.components.spawn(partial(VolumeReclaimer, transport, volumes), name="program-volume-reclaimer")
    return volumes


async def _take_over_node(
    client: TypedClient, config: KubeletConfig, clock: Clock, folder: Path | None
) -> None:
    """Raises NodeError if another process runs the node."""
    try:
        # If the API server is down, the previous owner stops when it sees this one's registration.
        with suppress(ApiError):
            await node_owner.take_over(client, await client.get(Node, config.node_name), clock, folder)
            if config.runtime in ("", SIMULATED):  # real containers may have been kept
                await node_owner.report_lost_containers(client, config.node_name, clock.now())
    except ConfigurationError as error:
        raise NodeError(str(error)) from None


async def _warn_of_missing_volumes(client: TypedClient, name: str, folder: Path) -> None:
    if (folder / VOLUMES_DIR_NAME).is_dir():
        return
    pods = await client.list(Pod, field_selector=f"spec.nodeName={name}")
    if claims := sorted({key for pod in pods if pod.status.start_time for key in pod_pvc_keys(pod)}):
        get_logger(USER).warning(
            f"{folder} has no files for {', '.join(claims)}: use the node's earlier --data-dir"
        )


def lock_node_directory(path: Path, name: str, stack: AsyncExitStack) -> Path:
    """Locks a ``--data-dir`` until ``stack`` is closed, and returns the folder for ``start_node``. Raises NodeError."""
    try:
        disk = OsDisk(path)
        disk.lock()
    except DirectoryLockedError as error:
        raise NodeError(
            f"the node {name} runs on this machine already (process {error.pid}); "
            "choose another name with --node-name, and give each node its own --data-dir"
        ) from None
    except OSError as error:
        raise NodeError(f"cannot write {path}: {error.strerror}; name a --data-dir") from None
    stack.callback(disk.close)
    mark_secret(path)
    return path / "machine"


async def start_kubelet_api_listener(api: KubeletApi, node_ip: str, port: int | None) -> int:
    """Starts the kubelet API and returns its port. With a loopback ``node_ip``, it listens only on that
    address. Raises NodeError.
    """
    address = ip_address(node_ip)
    host = node_ip
    if not address.is_loopback:
        host = "::" if address.version == 6 else "0.0.0.0"
    try:
        try:
            return await api.listen(host, KUBELET_PORT if port is None else port)
        except ListenError as error:
            cause = error.__cause__
            if port is not None or not isinstance(cause, OSError) or cause.errno != errno.EADDRINUSE:
                raise
            return await api.listen(host, 0)
    except ListenError as error:
        raise NodeError(f"{error}; choose another port with --port, or 0 for a free one") from None
