"""The background process of ``kind create cluster`` and ``kind start cluster``.

Its arguments are the cluster's name, and the path of a file with its ``ClusterRecord``.
"""

import asyncio
import gc
import io
import os
import socket
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, redirect_stderr, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from msgspec.structs import replace

from kube.apimachinery.config_files import ConfigFileError
from kube.base import logging
from kube.base.private_files import mark_secret
from kube.cli.errors import CommandError
from kube.cli.flags.options import image_directory
from kube.cli.kind.clusters import (
    AUDIT_LOG,
    PREFIX,
    ClusterRecord,
    delete_data,
    get_data_dir,
    get_record_path,
    read_record,
    write_record,
)
from kube.cli.runner import run
from kube.cli.up.detached import redirect_output_to_log
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.cluster.names import NamedCluster, reserve_cluster_name
from kube.store.wal.disk import DataDirectoryError
lazy from kube.cli.envtest.process import run_cluster_until_signal
lazy from kube.cli.kind.component_pods import keep_component_pods
lazy from kube.cluster.cluster import Cluster
lazy from kube.cluster.plan import ClusterExtensions
lazy from kube.cluster.shutdown import ProgramShutdown

_POLL_SECONDS: Final = 0.1


def _build_settings(record: ClusterRecord) -> dict[str, Any]:
    from kube.cli.kind.settings import Options, build_cluster_settings  # noqa: PLC0415  # lazy import: imports are faster once the garbage collector is off

    warnings = io.StringIO()
    with redirect_stderr(warnings):
        options = msgspec.json.decode(record.options, type=Options)
        settings = build_cluster_settings(record.config, record.source, options)
    # Several nodes often have the same warning.
    sys.stderr.writelines(dict.fromkeys(warnings.getvalue().splitlines(keepends=True)))
    sys.stderr.flush()
    host, port = settings["listen"]
    if not port and _is_free(host, record.port):  # copies of the kubeconfig have the previous port
        port = record.port
    return settings | {
        "image_dir": image_directory().absolute(),
        "listen": (host, port),
        "data_dir": get_data_dir(options.name),
        "extensions": ClusterExtensions(while_stopping=partial(_kill_pods_if_deleted, options.name)),
    }


def _is_free(host: str, port: int) -> bool:
    try:
        socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET).close()
    except OSError:
        return False
    return True


async def _kill_pods_if_deleted(name: str, shutdown: ProgramShutdown) -> None:
    """The pods of a deleted cluster have nothing to save, even if it was already stopping."""
    while get_record_path(name).exists():  # noqa: ASYNC110  # another process removes the file
        await asyncio.sleep(_POLL_SECONDS)
    shutdown.kill()


@asynccontextmanager
async def _complete_cluster(
    named: NamedCluster, record: ClusterRecord, cluster: Cluster
) -> AsyncIterator[None]:
    async with keep_component_pods(cluster):
        started = replace(record, port=urlsplit(cluster.url).port or 0, node_names=tuple(cluster.nodes))
        write_record(get_record_path(named.name.removeprefix(PREFIX)), started)
        with _register_cluster(named, cluster):
            yield


@contextmanager
def _register_cluster(named: NamedCluster, cluster: Cluster) -> Iterator[None]:
    path = named.directory / "kubeconfig"
    name, config = named.name, cluster.kubeconfig(named.name)
    (user,) = config.users.values()  # kind gives the user the same name as the context
    contexts = {name: {"cluster": name, "user": name}}
    kubeconfig.write(path, kubeconfig.Kubeconfig(config.clusters, {name: user}, contexts, name))
    images = [each.image for each in cluster.config.image_rules if not each.is_host_or_python_reference]
    facts = {
        "name": name,
        "server": cluster.url,
        "kubeconfig": str(path),
        "nodes": len(cluster.nodes),
        "store": str(cluster.config.data_dir),
        "runtime": cluster.config.default_runtime,
        "published": cluster.published,
        "pid": os.getpid(),
        "nodeNames": list(cluster.nodes),
        "hostImages": [*cluster.config.host_images, *images],
        "imageDir": str(cluster.config.image_dir),
    }
    with named.publish_in_cluster_list(facts):
        yield


def main() -> None:
    gc.disable()  # garbage collection would slow down startup
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    name = sys.argv[1]
    record = read_record(Path(sys.argv[2]))
    is_new = not record.node_names
    try:
        with suppress(FileNotFoundError):  # the cluster may need nothing of it
            os.chdir(record.directory)
        if record.kubeconfig:
            mark_secret(record.kubeconfig)
        settings = _build_settings(record)
        named = reserve_cluster_name(PREFIX + name)
        redirect_output_to_log(named)
        if is_new:  # an earlier cluster with this name may have left these
            (named.directory / AUDIT_LOG).unlink(missing_ok=True)
            delete_data(name)
        logging.configure(level="WARNING")
        run(run_cluster_until_signal(settings, partial(_complete_cluster, named, record)))
    except (CommandError, ConfigFileError, DataDirectoryError, KubeconfigError, OSError) as error:
        sys.exit(f"ERROR: failed to {'create' if is_new else 'start'} cluster: {error}")


if __name__ == "__main__":
    main()
