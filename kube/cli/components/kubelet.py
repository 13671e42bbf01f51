"""``kube kubelet``: runs a single node against any API server."""

from contextlib import AsyncExitStack
from pathlib import Path

import click

from kube.actors.runtime.system import ActorSystem
from kube.cli.components.component import RUNNING_MESSAGE, Say, add_component_cli_options, run_component
from kube.cli.components.node import lock_node_directory, start_node
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.flags.options import add_image_registry_options, port_option, runtime_option
from kube.cli.flags.programs import add_image_rule_options, assume_success_option, load_image_rules
from kube.client.http.transport import HTTPTransport
from kube.cri.registries import RegistrySettings
from kube.kubelet.config import KubeletConfig


@click.command()
@add_component_cli_options
@click.option("--node-name", required=True, help="The name to register under.")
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
    node_name: str,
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
    """Run a standalone node against an API server."""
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
        )
        say(RUNNING_MESSAGE)

    run_component(f"node {node_name}", kubeconfig, log_level, start)
