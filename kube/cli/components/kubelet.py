"""``kube kubelet``: runs one node, or many simulated ones, against any API server."""

from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final

import click
from msgspec.structs import replace

from kube.actors.runtime.system import ActorSystem
from kube.apimachinery.config_files import ConfigurationError
from kube.cli.components.component import (
    RUNNING_MESSAGE,
    Say,
    Start,
    add_component_cli_options,
    run_component,
)
from kube.cli.errors import CommandError, error_with_path
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.flags.options import (
    add_image_registry_options,
    image_directory,
    port_option,
    runtime_option,
    taint_option,
)
from kube.cli.flags.programs import add_image_rule_options, assume_success_option, load_image_rules
from kube.client.http.transport import HTTPTransport
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.fleet import Fleet
from kube.cluster.nodes.standalone import lock_node_directory, start_node
from kube.cri.registries import RegistrySettings
from kube.cri.runtimes import SIMULATED
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.node_groups import MAX_NODES

_PREFIX: Final = "simulated"


@click.command()
@add_component_cli_options
@click.option(
    "--node-name",
    help=f"The name to register under. With --nodes, the prefix of the names.  [default prefix: {_PREFIX}]",
)
@click.option(
    "--nodes",
    type=click.IntRange(1, MAX_NODES),
    metavar="NUMBER",
    help="Run this many simulated nodes, and remove them at the end.",
)
@click.option(
    "--simulation",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A YAML file that says what simulated nodes and pods do. If it defines nodes, leave out --nodes.",
)
@taint_option
@click.option("--node-ip", default="127.0.0.1", show_default=True, help="The address to register.")
@port_option
@runtime_option
@add_image_registry_options
@add_image_rule_options
@assume_success_option
@click.option(
    "--pod-manifest-path",
    default="",
    help="A file, or a directory of files, with static pods.",
)
@click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    help="The directory for the node's volumes.  [default: a temporary one]",
)
def kubelet(  # noqa: PLR0917  # click passes the options as keyword arguments
    kubeconfig: Path | None,
    log_level: str,
    node_name: str | None,
    nodes: int | None,
    simulation: Path | None,
    taint: bool | None,
    node_ip: str,
    port: int | None,
    runtime: str | None,
    plain_http: tuple[str, ...],
    registry_mirrors: dict[str, list[str]],
    programs: tuple[str, ...],
    programs_file: Path | None,
    assume_success: bool,  # click passes it as a keyword argument
    pod_manifest_path: str,
    data_dir: Path | None,
) -> None:
    """Run one node, or many simulated ones, against an API server."""
    is_simulated = runtime in (None, SIMULATED)
    if nodes is not None or simulation is not None:
        if not is_simulated or programs or programs_file or pod_manifest_path or data_dir:
            raise click.UsageError(
                "--nodes and --simulation run only simulated pods: leave out --runtime, --program, --programs, "
                "--pod-manifest-path and --data-dir"
            )
        script = None if simulation is None else _read_script(simulation)
        configs = _build_configs(script, nodes, node_name, node_ip)

        async def start_fleet(
            system: ActorSystem, transport: HTTPTransport, stack: AsyncExitStack, say: Say
        ) -> None:
            await Fleet(system, transport, stack).start(
                configs,
                script,
                port=port,
                taint=taint,
                assume_success=assume_success,
                on_ready=lambda: say("is ready at"),
            )

        _run_nodes(
            f"fleet of {len(configs)} simulated node{'s' if len(configs) > 1 else ''}",
            kubeconfig,
            log_level,
            start_fleet,
        )
        return
    if node_name is None:
        raise click.UsageError("Missing option '--node-name', '--nodes' or '--simulation'.")
    data_dir = None if data_dir is None else data_dir.expanduser()
    rules = load_image_rules(programs, programs_file)
    registries = RegistrySettings.from_options(plain_http, registry_mirrors)

    async def start(system: ActorSystem, transport: HTTPTransport, stack: AsyncExitStack, say: Say) -> None:
        config = KubeletConfig(
            node_name=node_name, node_ip=node_ip, runtime=runtime or "", static_pod_path=pod_manifest_path
        )
        folder = None if data_dir is None else lock_node_directory(data_dir, node_name, stack)
        await start_node(
            system,
            transport,
            stack,
            config,
            port,
            folder=folder,
            rules=rules,
            registries=registries,
            assume_success=assume_success,
            taint=taint,
            image_dir=image_directory(),
        )
        say(RUNNING_MESSAGE)

    _run_nodes(f"node {node_name}", kubeconfig, log_level, start)


def _run_nodes(what: str, kubeconfig: Path | None, log_level: str, start: Start) -> None:
    try:
        run_component(what, kubeconfig, log_level, start)
    except NodeError as error:
        raise CommandError(str(error)) from None


def _read_script(path: Path) -> ClusterScript:
    try:
        script = ClusterScript.read(path)
    except (ConfigurationError, OSError) as error:
        raise error_with_path(path, error) from None
    for group in script.nodes:
        if group.max is not None or group.adopt:
            raise CommandError(
                f"{path}: the group {group.name} has max or adopt, which only kube up supports"
            )
    return script


def _build_configs(
    script: ClusterScript | None, count: int | None, name: str | None, node_ip: str
) -> Sequence[KubeletConfig]:
    try:
        usual = KubeletConfig(node_name=name or f"{_PREFIX}-0", node_ip=node_ip)
        if script is not None and script.nodes:
            if count is not None or name is not None:
                raise click.UsageError("the simulation has nodes: leave out --nodes and --node-name")
            configs = script.node_configs(lambda _: usual)
        elif count is None:
            configs = (usual,)
        else:
            configs = tuple(
                replace(usual, node_name=f"{name or _PREFIX}-{number}") for number in range(count)
            )
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    for index, plan in enumerate(() if script is None else script.failures):
        if not plan.optional and not any(plan.matches_node(each.node_name, each.labels) for each in configs):
            raise CommandError(
                f"failures[{index}] of the simulation matches no node: check its node, zone and labels"
            )
    return configs
