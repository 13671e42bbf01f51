"""The background process of ``kind create cluster``.

Its arguments are the cluster's name, the value of ``--kubeconfig``, the options as JSON, the name of the configuration
file, and the path of a copy of it.
"""

import gc
import io
import os
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, redirect_stderr
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from kube.apimachinery.config_files import ConfigFileError
from kube.base import logging
from kube.base.private_files import mark_secret
from kube.cli.errors import CommandError
from kube.cli.flags.options import image_directory
from kube.cli.kind.clusters import AUDIT_LOG, PREFIX
from kube.cli.runner import run
from kube.cli.up.detached import redirect_output_to_log
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.cluster.names import NamedCluster, reserve_cluster_name
lazy from kube.cli.envtest.process import run_cluster_until_signal
lazy from kube.cli.kind.component_pods import keep_component_pods
lazy from kube.cluster.cluster import Cluster


def _build_settings(options: str, source: str, copy: str) -> dict[str, Any]:
    from kube.cli.kind.settings import Options, build_cluster_settings  # noqa: PLC0415  # lazy import: imports are faster once the garbage collector is off

    warnings = io.StringIO()
    with redirect_stderr(warnings):
        settings = build_cluster_settings(
            Path(copy).read_bytes(), source, msgspec.json.decode(options, type=Options)
        )
    # Several nodes often have the same warning.
    sys.stderr.writelines(dict.fromkeys(warnings.getvalue().splitlines(keepends=True)))
    sys.stderr.flush()
    return settings | {"image_dir": image_directory().absolute()}


@asynccontextmanager
async def _complete_cluster(named: NamedCluster, cluster: Cluster) -> AsyncIterator[None]:
    async with keep_component_pods(cluster):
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
        "store": "memory",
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
    try:
        if sys.argv[2]:
            mark_secret(sys.argv[2])
        settings = _build_settings(*sys.argv[3:])
        named = reserve_cluster_name(PREFIX + sys.argv[1])
        redirect_output_to_log(named)
        (named.directory / AUDIT_LOG).unlink(missing_ok=True)  # left by an earlier cluster with this name
        logging.configure(level="WARNING")
        run(run_cluster_until_signal(settings, partial(_complete_cluster, named)))
    except (CommandError, ConfigFileError, KubeconfigError, OSError) as error:
        sys.exit(f"ERROR: failed to create cluster: {error}")


if __name__ == "__main__":
    main()
