"""The ``kind`` replacement, with the commands, flags and messages of kind's pkg/cmd/kind.

``kube kind`` passes its own options as JSON in the first argument.
"""

import asyncio
import io
import json
import re
import shlex
import shutil
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Any, Final, NoReturn

import click
from click.shell_completion import get_completion_class

from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.time import TimeError, duration_nanoseconds
from kube.base.private_files import make_redirected_output_private
from kube.base.version import VERSION, get_go_architecture
from kube.cli.clusters import down
from kube.cli.errors import CommandError
from kube.cli.flags.text import require_utf8_arguments, split_comma_list
from kube.cli.kind import config as configs
from kube.cli.kind.arguments import rewrite_arguments
from kube.cli.kind.clusters import (
    PREFIX,
    ClusterRecord,
    delete_data,
    get_named_cluster,
    get_record_path,
    list_node_names,
    list_running_kind_clusters,
    read_record,
    write_record,
)
from kube.cli.stand_ins import PYTHON
from kube.cli.up.detached import launch_detached_cluster
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.cluster.names import Facts
from kube.store.wal.disk import DataDirectoryError
lazy from kube.apimachinery.errors import ApiError
lazy from kube.cli.kind import images, logs

KIND_VERSION: Final = "0.32.0"
"""The kind release whose command line this emulates. Scripts check this version."""
_VERSION_LINE: Final = f"kind v{KIND_VERSION} kube-actors-{VERSION} {sys.platform}/{get_go_architecture()}"


def _validate_cluster_name(name: str) -> str:
    """Validates a cluster name given to the ``kind`` command. Raises CommandError."""
    # The name must stay valid with a `kind-` prefix, because `kube down` calls the cluster kind-NAME.
    if not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,43}[a-z0-9])?", name):
        raise CommandError(
            f"'{name}' is not a valid cluster name: use up to 45 of a-z, 0-9, '-' and '.', with a letter or digit at both ends"
        )
    return name


def _make_cluster_name_option[F: Callable[..., Any]](default: str = "kind") -> Callable[[F], F]:
    return click.option(
        "--name",
        "-n",
        default=default,
        envvar="KIND_CLUSTER_NAME",
        callback=lambda _, __, name: name or default,
        help="The cluster's name.  [default: kind]",
    )


_kubeconfig_option: Final = click.option(
    "--kubeconfig", "path", default="", help="The file to change instead of $KUBECONFIG or ~/.kube/config."
)
_nodes_option: Final = click.option(
    "--nodes", multiple=True, help="All nodes share their images, so all get them."
)


def _refuse(what: str, why: str) -> NoReturn:
    raise CommandError(f"{what} is not supported here, because {why}")


def _refuse_internal(_: click.Context, __: click.Parameter, is_set: bool) -> None:
    if is_set:
        _refuse("--internal", "there is no Docker network with the nodes' names")


_internal_option: Final = click.option(
    "--internal", is_flag=True, expose_value=False, callback=_refuse_internal, help="Not supported."
)


def _print_stderr(text: str) -> None:
    click.echo(text, err=True)


def _format_quoted_names(names: list[str]) -> str:
    """Formats a list like Go's %q."""
    return f"[{' '.join(map(json.dumps, names))}]"


def _find_cluster(name: str, nodes: tuple[str, ...] = ()) -> Facts:
    """Returns the details of a running cluster. Raises CommandError if the cluster, or one of its ``nodes``,
    does not exist.
    """
    facts = list_running_kind_clusters().get(name)
    if facts is None and get_record_path(name).exists():
        raise CommandError(_describe_stopped_cluster(name))
    if facts is None:
        raise CommandError(f'no nodes found for cluster "{name}"')
    if unknown := set(split_comma_list(",".join(nodes))).difference(facts["nodeNames"]):
        raise CommandError(f'unknown node: "{min(unknown)}"')
    return facts


def _describe_stopped_cluster(name: str) -> str:
    return f'the cluster "{name}" is stopped: start it with kind start cluster --name {name}'


def _kubeconfig_paths(path: str) -> tuple[Path, ...]:
    return (Path(path),) if path else kubeconfig.default_paths()


def _merge_kubeconfig(name: str, path: str) -> None:
    paths = _kubeconfig_paths(path)
    target = next((each for each in paths if each.is_file()), paths[-1])
    kubeconfig.merge_into_kubeconfig_file(target, kubeconfig.load(_find_cluster(name)["kubeconfig"]))
    _print_stderr(f'Set kubectl context to "{PREFIX}{name}"')


def _remove_cluster(name: str) -> None:
    get_record_path(name).unlink(missing_ok=True)  # without it, the cluster's process kills its pods at once
    if get_named_cluster(name).read_info() is not None:
        with redirect_stdout(io.StringIO()):
            click.get_current_context().invoke(down, names=(PREFIX + name,))
    delete_data(name)


def _launch_cluster(name: str, record_path: Path) -> Facts:
    return launch_detached_cluster([*PYTHON, "kube.cli.kind.process", name, str(record_path)])[1]


def _delete_cluster(name: str, path: str) -> None:
    cluster = get_named_cluster(_validate_cluster_name(name))
    nodes = list_node_names().get(name)
    _remove_cluster(name)
    if nodes is not None:
        _print_stderr(f"Deleted nodes: {_format_quoted_names(nodes)}")
    # If the directory is missing, keep the kubeconfig entries: they may belong to the real kind tool.
    if cluster.directory.exists():
        for each in _kubeconfig_paths(path):
            kubeconfig.remove_kubeconfig_entries(each, cluster.name)


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(KIND_VERSION, message="kind version %(version)s")
def kind() -> None:
    """Manages local kube-actors clusters with kind's commands. -q silences standard error."""


create = click.Group("create", help="Creates a cluster.")
delete = click.Group("delete", help="Deletes clusters.")
get = click.Group("get", help="Prints clusters, nodes or a kubeconfig.")
export = click.Group("export", help="Exports a kubeconfig or logs.")
load = click.Group("load", help="Loads images into the nodes.")
start = click.Group("start", help="Starts a cluster again. kind itself leaves that to Docker.")
for _group in (create, delete, get, export, load, start):
    kind.add_command(_group)


@create.command("cluster")
@_make_cluster_name_option(default="")
@click.option("--config", "file", default="", help="kind's configuration file, or - for standard input.")
@click.option("--image", default="", help="Only the Kubernetes version in its tag is used.")
@click.option("--wait", default="0s", help="The nodes are always Ready when this command returns.")
@click.option("--retain", is_flag=True, help="The log of a failed start is always kept.")
@_kubeconfig_option
@click.pass_obj
def create_cluster(
    chosen: dict[str, Any],
    /,
    *,
    name: str,
    file: str,
    image: str,
    wait: str,
    path: str,
    **_: bool,
) -> None:
    """Creates a local cluster."""
    try:
        duration_nanoseconds(wait)
    except TimeError as error:
        raise CommandError(f'invalid argument "{wait}" for "--wait" flag: {error}') from None
    data, source = configs.DEFAULT_FILE, "<stdin>" if file == "-" else file
    if file:
        with click.open_file(file, "rb") as stream:
            data = stream.read()
    config = configs.read(data, source)
    name = _validate_cluster_name(name or config.name or "kind")
    if name in list_node_names():
        message = f'failed to create cluster: node(s) already exist for a cluster with the name "{name}"'
        if name not in list_running_kind_clusters():
            message += f"; {_describe_stopped_cluster(name)}, or delete it"
        raise CommandError(message)
    _print_stderr(f'Creating cluster "{name}" ...')
    options = json.dumps(chosen | {"name": name, "image": image})
    kept = str(Path(path).absolute()) if path else ""
    record = ClusterRecord(
        options=options, source=source, config=data, directory=str(Path.cwd()), kubeconfig=kept
    )
    with TemporaryDirectory() as folder:
        write_record(Path(folder, "record"), record)
        facts = _launch_cluster(name, Path(folder, "record"))
    _print_stderr(f" ✓ Preparing nodes {'📦 ' * facts['nodes']}\n ✓ Starting control-plane 🕹️")
    _print_stderr(f" • This is kube-actors {VERSION} with the runtime {facts['runtime']}")
    for of_node, port in facts["published"].items():
        _print_stderr(f" • 127.0.0.1:{port} leads to {of_node}")
    try:
        _merge_kubeconfig(name, path)
    except KubeconfigError:
        _remove_cluster(name)
        raise
    flag = f" --kubeconfig {shlex.quote(path)}" if path else ""
    _print_stderr(
        f"You can now use your cluster with:\n\nkubectl cluster-info --context {PREFIX}{name}{flag}"
    )


@start.command("cluster")
@_make_cluster_name_option()
@_kubeconfig_option
def start_cluster(name: str, path: str) -> None:
    """Starts a cluster with its data after a reboot or kube down."""
    if name not in list_node_names():
        raise CommandError(f'unknown cluster "{name}"')
    if name not in list_running_kind_clusters():
        _print_stderr(f'Starting cluster "{name}" ...')
        _launch_cluster(name, get_record_path(name))
        path = path or read_record(get_record_path(name)).kubeconfig
    _merge_kubeconfig(name, path)


@delete.command("cluster")
@_make_cluster_name_option()
@_kubeconfig_option
def delete_cluster(name: str, path: str) -> None:
    """Deletes a cluster, if it exists."""
    _print_stderr(f'Deleting cluster "{name}" ...')
    _delete_cluster(name, path)


@delete.command("clusters")
@click.argument("names", nargs=-1)
@click.option("--all", "-A", "everything", is_flag=True, help="Delete all clusters.")
@_kubeconfig_option
def delete_clusters(names: tuple[str, ...], everything: bool, path: str) -> None:
    """Deletes one or more clusters."""
    if not names and not everything:
        raise CommandError("no cluster names provided")
    chosen = list(list_node_names() if everything else names)
    for name in chosen:
        _delete_cluster(name, path)
    _print_stderr(f"Deleted clusters: {_format_quoted_names(chosen)}")


@get.command("clusters")
def get_clusters() -> None:
    """Lists the clusters by name."""
    names = list_node_names()
    click.echo("\n".join(names) or "No kind clusters found.", err=not names)
    for name in sorted(names.keys() - list_running_kind_clusters().keys()):
        _print_stderr(_describe_stopped_cluster(name))


@get.command("nodes")
@_make_cluster_name_option()
@click.option("--all-clusters", "-A", is_flag=True, help="List the nodes of all clusters.")
def get_nodes(name: str, all_clusters: bool) -> None:
    """Lists the nodes by name."""
    clusters = [names for each, names in list_node_names().items() if all_clusters or each == name]
    nodes = "\n".join(node for names in clusters for node in names)
    nothing = (
        "No kind nodes for any cluster." if all_clusters else f'No kind nodes found for cluster "{name}".'
    )
    click.echo(nodes or nothing, err=not nodes)


@get.command("kubeconfig")
@_internal_option
@_make_cluster_name_option()
def get_kubeconfig(name: str) -> None:
    """Prints the cluster's kubeconfig."""
    make_redirected_output_private()
    click.echo(Path(_find_cluster(name)["kubeconfig"]).read_bytes())


@export.command("kubeconfig")
@_internal_option
@_make_cluster_name_option()
@_kubeconfig_option
def export_kubeconfig(name: str, path: str) -> None:
    """Adds the cluster to a kubeconfig, as its current context."""
    _merge_kubeconfig(name, path)


@export.command("logs")
@click.argument("folder", required=False, type=click.Path(path_type=Path, file_okay=False))
@_make_cluster_name_option()
def export_logs(folder: Path | None, name: str) -> None:
    """Exports the logs to FOLDER, or to a temporary folder."""
    facts = list_running_kind_clusters().get(name)
    log = get_named_cluster(name).log.expanduser()
    if facts is None and not log.exists():
        raise CommandError(f'unknown cluster "{name}"')
    folder = folder or Path(mkdtemp())
    _print_stderr(f'Exporting logs for cluster "{name}" to:')
    click.echo(folder)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "kind-version.txt").write_text(_VERSION_LINE)
    shutil.copyfile(log, folder / "kube-actors.log")
    if facts is None:
        raise CommandError(f'the cluster "{name}" is not running, so only its own log was exported')
    try:
        asyncio.run(logs.export_logs(facts["kubeconfig"], facts["nodeNames"], folder))
    except ApiError as error:
        raise CommandError(f"failed to list the pods: {error}") from None


@load.command("docker-image")
@click.argument("names", metavar="IMAGE...", nargs=-1, required=True)
@_make_cluster_name_option()
@_nodes_option
def load_docker_image(names: tuple[str, ...], name: str, nodes: tuple[str, ...]) -> None:
    """Loads images from Docker. Skips images that were passed to 'kube kind --host-image'."""
    facts = _find_cluster(name, nodes)
    for image in dict.fromkeys(names):
        images.load_docker_image(facts, image)


@load.command("image-archive")
@click.argument(
    "archives", nargs=-1, required=True, type=click.Path(path_type=Path, exists=True, dir_okay=False)
)
@_make_cluster_name_option()
@_nodes_option
def load_image_archive(archives: tuple[Path, ...], name: str, nodes: tuple[str, ...]) -> None:
    """Loads images from archives."""
    images.load_archives(_find_cluster(name, nodes), archives)


@kind.command(context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, expose_value=False)
def build() -> None:
    """Not supported."""
    _refuse("kind build", "nodes have no images: choose a version with kube kind --kubernetes-version")


@kind.command()
@click.argument("shell", type=click.Choice(("bash", "fish", "powershell", "zsh")))
def completion(shell: str) -> None:
    """Prints the completion script for a shell."""
    if (script := get_completion_class(shell)) is None:
        _refuse(f"completion for {shell}", "the replacement is a POSIX shell script")
    click.echo(script(kind, {}, "kind", "_KIND_COMPLETE").source())


@kind.command()
def version() -> None:
    """Prints the version."""
    click.echo(KIND_VERSION if click.get_current_context().meta.get("quiet") else _VERSION_LINE)


def _apply_quiet_flag(context: click.Context, _: click.Parameter, is_quiet: bool) -> None:
    if is_quiet:
        context.meta["quiet"] = True
        sys.stderr = io.StringIO()


def _add_global_options(command: click.Command) -> None:
    """Adds --quiet and --verbosity to every subcommand, because kind accepts them at any position."""
    command.params += [
        click.Option(
            ["--quiet", "-q"], is_flag=True, expose_value=False, callback=_apply_quiet_flag, hidden=True
        ),
        click.Option(["--verbosity", "-v"], type=int, expose_value=False, hidden=True),
    ]
    if isinstance(command, click.Group):
        for each in command.commands.values():
            _add_global_options(each)


def main() -> None:
    """Runs the command. Like kind, it reports any failure as an ERROR line and exits with code 1."""
    _add_global_options(kind)
    try:
        require_utf8_arguments(kind).main(
            rewrite_arguments(kind, sys.argv[2:]), "kind", standalone_mode=False, obj=json.loads(sys.argv[1])
        )
    except click.ClickException as error:
        _exit_with_error(error.format_message())
    except (ConfigFileError, DataDirectoryError, KubeconfigError, OSError) as error:
        _exit_with_error(str(error))
    except click.Abort, KeyboardInterrupt:
        sys.exit(130)


def _exit_with_error(message: str) -> None:
    _print_stderr(f"ERROR: {message}")
    sys.exit(1)


if __name__ == "__main__":
    main()
