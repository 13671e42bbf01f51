"""``kube up``: runs a cluster in a dedicated process."""

import gc
import os
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from kube.base.private_files import is_disk_full_error
from kube.base.terminal import BackgroundStderr
from kube.cli.clusters import validate_cluster_name
from kube.cli.errors import CommandError, warn
from kube.cli.extra import require_etcd_dependencies
from kube.cli.flags.access_options import access_settings_from_flags, add_access_options, is_access_option
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.flags.groups import GroupedCommand
from kube.cli.flags.kubernetes_version import kubernetes_version_option
from kube.cli.flags.leader_election import add_leader_election_options, build_election_config
from kube.cli.flags.options import (
    RUNTIMES,
    add_image_registry_options,
    controllers_option,
    image_directory,
    log_level_option,
    output_option,
    runtime_option,
)
from kube.cli.flags.programs import (
    add_image_rule_options,
    assume_success_option,
    host_image_option,
    load_image_rules,
    require_programs_option,
)
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.flags.switches import parse_bool_pairs
from kube.cli.flags.text import HOST, split_comma_list
from kube.cli.flags.tracing import add_tracing_cli_options, load_tracing_options
from kube.cli.runner import exit_on_ctrl_c, run
from kube.cluster.names import NamedCluster, reserve_cluster_name
lazy from kube.api.resources.table import list_runtime_config_keys
lazy from kube.apimachinery.config_files import ConfigFileError, ConfigurationError
lazy from kube.apiserver.admission.plugins import names
lazy from kube.apiserver.storage import encryption_configuration
lazy from kube.base import logging
lazy from kube.cli.flags.key_pair import check_browser_certificate, load_key_pair
lazy from kube.cli.up.detached import redirect_output_to_log, start_detached
lazy from kube.cli.up.process import run_cluster_until_stopped
lazy from kube.cli.up.sources import read_manifests
lazy from kube.cli.up.watch import WatchedFlags
lazy from kube.etcd.client.config import EtcdURLError, parse_url
lazy from kube.kubelet.simulated.cluster_script import ClusterScript
lazy from kube.snapshots.snapshot import Snapshot, SnapshotError
lazy from kube.store.wal.member_count import read_member_count

REPLICAS: Final = (1, 3, 5)
_DEFAULT_REPLICAS: Final = 3
GROUPS: Final = {
    "Common options": ("--filename", "--programs", "--nodes", "--port", "--name", "--detach", "--merge", "--kubeconfig", "--data-dir", "--dashboard"),
    "Running an application": ("--recursive", "--watch", "--program*", "--require-programs", "--fit-machine", "--print-logs", "--host-image"),
    "Nodes and pods": ("--runtime", "--simulation", "--assume-success", "--dns-upstream"),
    "Reaching pods from this machine": ("--publish", "--load-balancers"),
    "Control plane": ("--host", "--controllers", "--test-bench", "--scheduler-config", "--kubernetes-version", "--feature-gates", "--runtime-config", "--*-admission-plugins", "--service-cluster-ip-range"),
    "Registries": ("--plain-http", "--registry-mirror"),
    "Store": ("--from", "--replicas", "--store*", "--etcd-port", "--encryption-*"),
    "Leader election, for several commands with the same --store": ("--leader-elect*",),
    "Authentication": ("--anonymous-auth", "--client-ca-file", "--token-auth-file", "--authentication-*"),
    "OpenID Connect": ("--oidc-*",),
    "Service accounts": ("--service-account-*", "--api-audiences"),
    "Authorization": ("--authorization-*",),
    "Browsers and HTTP": ("--tls-*", "--cors-allowed-origins", "--disable-http2-serving"),
    "Audit log": ("--audit-*",),
    "Tracing": ("--tracing-*",),
    "Output": ("*",),
}  # fmt: skip
"""Groups the flags into sections for ``--help``. The first section should fit on a 24-line screen."""


@click.command(cls=GroupedCommand, groups=GROUPS)
@click.option(
    "--nodes",
    default="3",
    show_default=True,
    callback=lambda _, __, text: _parse_node_counts(text),
    metavar="NUMBER",
    help="The number of nodes. To mix values of --runtime, give a number for each: simulated=2,oci=1.",
)
@click.option(
    "--replicas",
    type=click.Choice([str(count) for count in REPLICAS]),
    help="The number of members of the Raft store, all in this process.  [default: as in --data-dir, or 3]",
)
@click.option(
    "--store",
    metavar="URL",
    help="Keep everything in this etcd instead of in memory: etcd://HOST:PORT[,HOST:PORT][/PREFIX]. Several "
    "kube up processes with the same URL form one cluster, and one of them runs the scheduler and the "
    "controllers.",
)
@click.option("--store-cafile", metavar="FILE", default="", help="The certificate authority of etcd, PEM.")
@click.option("--store-certfile", metavar="FILE", default="", help="The client certificate for etcd, PEM.")
@click.option("--store-keyfile", metavar="FILE", default="", help="Its private key, PEM.")
@click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    metavar="DIR",
    help="Keep the data here. With --store, keep only the files of nodes and volumes here.  [default: in "
    "memory]",
)
@click.option(
    "--from",
    "original",
    type=click.Path(path_type=Path, exists=True),
    help="Start from a file that kube snapshot wrote, or from a real cluster's dump (a file, folder or "
    ".tar.gz). Dumps come from Velero, kubectl get -A -o yaml or kubectl cluster-info dump. --nodes adds "
    "more nodes.",
)
@click.option(
    "--etcd-port",
    type=click.IntRange(0, 65535),
    help="Serve etcd's gRPC API on this port of 127.0.0.1, without authentication. 0 picks a free port.",
)
@click.option(
    "--host", default="127.0.0.1", show_default=True, type=HOST, help="The address to serve the API at."
)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    metavar="PORT",
    help="The API's port. 0 picks a free one.  [default: 6443, or a free one if that is in use]",
)
@click.option(
    "--name",
    callback=validate_cluster_name,
    help="The cluster's name for kube list and kube down.  [default: default, or default-2 and so on]",
)
@click.option(
    "--dashboard",
    is_flag=True,
    help="Serve a live page of the cluster, and print its link.",
)
@click.option("--detach", is_flag=True, help="Return once the cluster is ready; kube down stops it.")
@click.option("--is-detached", is_flag=True, hidden=True)
@click.option(
    "--kubeconfig",
    "path",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Where to write the kubeconfig.  [default: in ~/.kube, as kube-actors.yaml or kube-actors-NAME.yaml]",
)
@click.option("--merge", is_flag=True, help="Add the cluster to ~/.kube/config as current context.")
@click.option("--test-bench", is_flag=True, help="Let administrators inject faults and read the request log.")
@runtime_option
@add_image_registry_options
@controllers_option
@click.option(
    "--dns-upstream",
    "dns_upstreams",
    type=HOST,
    multiple=True,
    help="A DNS server that resolves external names for pods with real containers. Can be repeated.  "
    "[default: those of /etc/resolv.conf]",
)
@click.option(
    "--publish",
    multiple=True,
    metavar="PORT:TARGET",
    help="Forward PORT on 127.0.0.1 to a Service, as in 8000:service/web or 8000:service/web.NAMESPACE:80, or to a "
    "port of the nodes, as in 8080:30080 or 5353:30053/udp. To reach only one node, write 8080:node-1:80. "
    "PORT 0 picks a free port. Can be repeated.",
)
@click.option(
    "--load-balancers",
    is_flag=True,
    help="Give each Service of type LoadBalancer an address. With real nodes, this machine can connect to "
    "that address.",
)
@click.option(
    "--filename",
    "-f",
    "files",
    multiple=True,
    type=click.Path(allow_dash=True),
    help="Apply this file, directory, URL, kustomization or Helm chart, and print its Services' local "
    "addresses. Use - for standard input. Can be repeated.",
)
@click.option("--recursive", "-R", is_flag=True, help="Also apply the subdirectories of --filename.")
@click.option(
    "--watch",
    is_flag=True,
    help="Apply --filename and --programs again when you save them, and restart the pods whose program's sources "
    "have changed.",
)
@add_image_rule_options
@require_programs_option
@click.option(
    "--fit-machine",
    is_flag=True,
    help="Divide this machine's memory and CPUs among the simulated nodes.",
)
@click.option(
    "--print-logs", is_flag=True, help="Print the logs of all programs and real containers to standard error."
)
@host_image_option
@click.option(
    "--simulation",
    "simulation_file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A YAML file that says what simulated nodes and pods do. If it defines nodes, leave out --nodes.",
)
@assume_success_option
@click.option(
    "--encryption-provider-config",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="An EncryptionConfiguration: which resources are encrypted in the store, and with which keys.",
)
@kubernetes_version_option
@click.option(
    "--feature-gates",
    callback=lambda _, __, text: _parse_feature_gates(text),
    metavar="NAME=true",
    default="",
    help="A comma-separated list of the API server's feature gates, each true or false.",
)
@click.option(
    "--runtime-config",
    callback=lambda _, __, text: _parse_runtime_config(text),
    metavar="VERSION=true",
    default="",
    help="A comma-separated list of API versions, each true or false. For example, "
    "scheduling.k8s.io/v1beta1=true enables PodGroups (gang scheduling).",
)
@click.option(
    "--scheduler-config",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A KubeSchedulerConfiguration: the scheduler's profiles, plugins and extenders.",
)
@click.option(
    "--service-cluster-ip-range",
    metavar="CIDR",
    help="The IP range of Services. Not allowed with --store or --etcd-port. With simulated nodes, give "
    "IPV4,IPV6 for dual-stack.  [default: 10.96.0.0/12]",
)
@click.option(
    "--enable-admission-plugins",
    callback=lambda _, __, text: _parse_admission_plugins(enable=text),
    metavar="NAMES",
    default="",
    help="The admission plugins to add: OwnerReferencesPermissionEnforcement.",
)
@click.option(
    "--disable-admission-plugins",
    callback=lambda _, __, text: _parse_admission_plugins(disable=text),
    metavar="NAMES",
    default="",
    help="The admission plugins to leave out, separated by commas.",
)
@click.option(
    "--tls-cert-file",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="A certificate that browsers trust, such as one of mkcert. Clients that connect by its names or addresses get it.",
)
@click.option(
    "--tls-private-key-file", type=click.Path(path_type=Path, dir_okay=False, exists=True), help="Its key."
)
@add_tracing_cli_options
@add_leader_election_options
@add_access_options
@output_option
@log_level_option
def up(  # noqa: PLR0917  # click passes the options as keyword arguments
    nodes: int | dict[str, int],
    replicas: str | None,
    store: str | None,
    store_cafile: str,
    store_certfile: str,
    store_keyfile: str,
    data_dir: Path | None,
    original: Path | None,
    etcd_port: int | None,
    host: str,
    port: int | None,
    name: str | None,
    dashboard: bool,
    detach: bool,
    is_detached: bool,
    path: Path | None,
    merge: bool,
    dns_upstreams: tuple[str, ...],
    files: tuple[str, ...],
    recursive: bool,
    watch: bool,
    programs: tuple[str, ...],
    programs_file: Path | None,
    simulation_file: Path | None,
    encryption_provider_config: Path | None,
    scheduler_config: Path | None,
    service_cluster_ip_range: str | None,
    output: str,
    log_level: str,
    **others: Any,
) -> None:
    """Run a cluster in the foreground. Ctrl-C stops it."""
    if watch and not (files or programs or programs_file or others["host_images"]):
        raise click.UsageError("--watch needs --filename, --programs or --program")
    if watch and "-" in files:
        raise click.UsageError("--watch can't read standard input again: save it in a file")
    if detach:
        start_detached(path, as_json=output == "json", reads_stdin="-" in files)
        return
    settings: dict[str, Any] = {
        "nodes": nodes,
        "replicas": _choose_replicas(replicas, data_dir),
        "listen": (host, port),
        "dns_upstreams": dns_upstreams or None,
        "image_dir": image_directory(),
    }
    if gates := others.pop("feature_gates"):
        settings["feature_gates"] = gates
    if service_cluster_ip_range is not None:
        settings["service_cluster_ip_range"] = service_cluster_ip_range
    if store is not None:
        if replicas is not None:
            raise click.UsageError("--replicas is for a store in this process: leave it out with --store")
        if etcd_port is not None:
            raise click.UsageError(
                "--etcd-port is for a store in this process: with --store, use that etcd's own port"
            )
        settings["store"] = _parse_store_url(
            store, ca_file=store_cafile, cert_file=store_certfile, key_file=store_keyfile
        )
    elif store_cafile or store_certfile or store_keyfile:
        raise click.UsageError("--store-cafile, --store-certfile and --store-keyfile need --store")
    if data_dir is not None:
        settings["data_dir"] = data_dir.expanduser()
    if etcd_port is not None:
        require_etcd_dependencies()
        settings["etcd_listen"] = ("127.0.0.1", etcd_port)
    flags = {name: others.pop(name) for name in tuple(others) if is_access_option(name)}
    settings |= access_settings_from_flags(flags)
    if any(key_files := (others.pop("tls_cert_file"), others.pop("tls_private_key_file"))):
        settings["serving_certificate"] = _read_serving_certificate(*key_files)
    settings["tracing"] = load_tracing_options(
        others.pop("tracing_config_file"), others.pop("tracing_endpoint")
    )
    settings["leader_election"] = build_election_config(
        *map(others.pop, ("leader_elect", "lease_duration", "renew_deadline", "retry_period"))
    )
    settings |= others  # the remaining flags have the names of ClusterConfig's fields
    if encryption_provider_config is not None:
        settings["encryption"] = _read_encryption_config(encryption_provider_config)
    if scheduler_config is not None:
        # Only validate the file here. The cluster reads it again and logs the warnings.
        read_scheduler_config(scheduler_config, warns=False)
        settings["scheduler_config"] = scheduler_config
    if programs or programs_file is not None:
        settings["programs"] = load_image_rules(programs, programs_file, strict=bool(files))
    if files:
        settings["manifests"] = read_manifests(files, recursive=recursive)
    elif recursive:
        raise click.UsageError("--recursive needs --filename")
    if simulation_file is not None:
        settings["simulation"] = simulation = _load_simulation(simulation_file)
        if simulation.nodes:
            if click.get_current_context().get_parameter_source("nodes") is not ParameterSource.DEFAULT:
                raise click.UsageError(f"{simulation_file} has nodes: leave out --nodes")
            del settings["nodes"]
    if original is not None:
        if data_dir is not None or store is not None:
            raise click.UsageError(
                "--from starts a copy in memory: leave out --data-dir and --store, or use kube data restore"
            )
        settings = _settings_from_snapshot(original, settings)
    # With --merge, the cluster needs a name for its context in ~/.kube/config.
    cluster = reserve_cluster_name(name) if name or merge or is_detached or not path else NamedCluster()
    if is_detached:
        redirect_output_to_log(cluster)
    path = path or cluster.kubeconfig
    _check_kubeconfig_writable(path.expanduser())
    exit_on_ctrl_c()
    gc.disable()  # startup creates little garbage, and the running cluster re-enables GC
    # Importing numpy starts OpenBLAS threads, which is slow. Disable them, as nothing here multiplies
    # matrices.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    # Disable gRPC's fork support, which would only log noise when real nodes start subprocesses.
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "false")
    stream: Any = None
    if settings[
        "print_logs"
    ]:  # once the pods' logs have stalled the terminal, a warning must not block either
        stream = BackgroundStderr()
        click.get_current_context().call_on_close(stream.close)
    logging.configure(stream, log_level.upper())
    watched = None
    if watch:
        watched = WatchedFlags(
            files=files, recursive=recursive, programs=programs, programs_file=programs_file
        )
    run(
        run_cluster_until_stopped(
            settings,
            path,
            cluster,
            merge=merge,
            as_json=output == "json",
            dashboard=dashboard,
            watched=watched,
        )
    )


def _parse_node_counts(text: str) -> int | dict[str, int]:
    """Parses ``--nodes``: a total such as ``3``, or counts per runtime such as ``simulated=2,oci=1``. Raises
    BadParameter.
    """
    if "=" not in text:
        return _parse_count(text)
    counts = dict[str, int]()
    for part in text.split(","):
        name, _, count = part.partition("=")
        if name not in RUNTIMES or name in counts:
            raise click.BadParameter(
                f"{part!r} is not RUNTIME=NUMBER with one of {', '.join(RUNTIMES)}, each once"
            )
        counts[name] = _parse_count(count)
    return counts


def _parse_count(text: str) -> int:
    if not (text.isascii() and text.isdecimal()):
        raise click.BadParameter(f"{text!r} is not a valid integer of 0 or more")
    return int(text)


def _parse_feature_gates(text: str) -> dict[str, bool]:
    return dict(parse_bool_pairs("--feature-gates", text))


def _parse_runtime_config(text: str) -> dict[str, bool]:
    """Parses ``--runtime-config``. Raises BadParameter."""
    if not text:
        return {}
    chosen = dict[str, bool]()
    for part in text.split(","):
        version, _, value = part.strip().partition("=")
        if version not in list_runtime_config_keys() or value not in ("", "true", "false"):
            raise click.BadParameter(
                f"{part.strip()!r} is not VERSION=true or VERSION=false with an API version that exists here"
            )
        chosen[version] = value != "false"
    return chosen


def _parse_admission_plugins(enable: str = "", disable: str = "") -> tuple[str, ...]:
    """Parses and validates the plugin names in ``enable`` or ``disable``, whichever is given. Raises BadParameter."""
    if enable or disable:
        try:
            names.validate_plugin_names(split_comma_list(enable), split_comma_list(disable))
        except ValueError as error:
            raise click.BadParameter(str(error)) from None
    return split_comma_list(enable or disable)


def _settings_from_snapshot(file: Path, settings: dict[str, Any]) -> dict[str, Any]:
    """Returns the ``Cluster`` settings for starting from a snapshot file. Only explicitly set flags override
    the snapshot's settings. Raises CommandError.
    """
    try:
        snapshot = Snapshot.load(file)
    except (SnapshotError, OSError) as error:
        raise CommandError(str(error)) from None
    warn(snapshot.notes)
    source = click.get_current_context().get_parameter_source
    defaults = {name for name in snapshot.settings if source(name) is ParameterSource.DEFAULT}
    return {name: value for name, value in settings.items() if name not in defaults} | {"snapshot": snapshot}


def _read_serving_certificate(certificate: Path | None, key: Path | None) -> tuple[bytes, bytes]:
    pair = load_key_pair(certificate, key)
    assert pair is not None
    check_browser_certificate(pair.certificate)
    return pair.certificate, pair.key


def _read_encryption_config(file: Path) -> bytes:
    """Returns the file's content. Raises CommandError if it is not a valid EncryptionConfiguration."""
    content = file.read_bytes()
    try:
        encryption_configuration.read(content, str(file))
    except ConfigurationError as error:
        raise CommandError(str(error)) from None
    return content


def _load_simulation(file: Path) -> Any:
    """Loads a ClusterScript from a file. Raises CommandError."""
    try:
        return ClusterScript.read(file)
    except (ConfigFileError, OSError) as error:
        raise CommandError(str(error)) from None


def _choose_replicas(given: str | None, data_dir: Path | None) -> int:
    if given is not None or data_dir is None:
        return int(given or _DEFAULT_REPLICAS)
    return read_member_count(data_dir.expanduser(), _DEFAULT_REPLICAS)


def _parse_store_url(url: str, **files: str) -> Any:
    """Parses the ``--store`` URL into an Etcd3Config. Raises CommandError."""
    require_etcd_dependencies()
    try:
        return parse_url(url, **files)
    except EtcdURLError as error:
        raise CommandError(str(error)) from None


def _check_kubeconfig_writable(path: Path) -> None:
    """Raises CommandError if the kubeconfig cannot be written, so that this fails before the cluster starts."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        probe = path.with_name(f".{path.name}.probe")
        probe.touch()
        probe.unlink(missing_ok=True)  # a concurrent kube up may have removed it
    except OSError as error:
        if is_disk_full_error(error) and path.exists():
            return  # the file can be overwritten in place
        raise CommandError(
            f"cannot write the kubeconfig {path}: {error.strerror}; name another file with --kubeconfig"
        ) from None
