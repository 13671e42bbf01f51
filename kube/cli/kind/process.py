"""The background process of ``kind create cluster``. Its arguments are the cluster's name and its settings as JSON."""

import gc
import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from kube.base import logging
from kube.cli.clusters import NamedCluster, reserve_cluster_name
from kube.cli.errors import CommandError
from kube.cli.flags.options import image_directory
from kube.cli.kind.clusters import PREFIX
from kube.cli.runner import run
from kube.cli.up.detached import redirect_output_to_log
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig

if TYPE_CHECKING:
    from kube.cluster.cluster import Cluster
    from kube.kubelet.config import KubeletConfig


def _build_node_config(number: int, fields: dict[str, Any]) -> "KubeletConfig":
    from kube.cluster.config import default_node_config  # noqa: PLC0415  # lazy import: imports are faster once the garbage collector is off

    default = default_node_config(number)
    return msgspec.convert(msgspec.to_builtins(default) | fields, type(default))


@contextmanager
def _register_cluster(named: NamedCluster, cluster: "Cluster") -> Iterator[None]:
    path = named.directory / "kubeconfig"
    name, config = named.name, cluster.kubeconfig(named.name)
    (user,) = config.users.values()  # kind gives the user the same name as the context
    contexts = {name: {"cluster": name, "user": name}}
    kubeconfig.write(path, kubeconfig.Kubeconfig(config.clusters, {name: user}, contexts, name))
    facts = {
        "name": name,
        "server": cluster.url,
        "kubeconfig": str(path),
        "nodes": len(cluster.nodes),
        "store": "memory",
        "runtime": cluster.config.runtime,
        "published": cluster.published,
        "pid": os.getpid(),
        "nodeNames": list(cluster.nodes),
        "hostImages": cluster.config.host_images,
        "imageDir": str(cluster.config.image_dir),
    }
    with named.publish_in_cluster_list(facts):
        yield


def main() -> None:
    gc.disable()  # garbage collection would slow down startup
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    settings = json.loads(sys.argv[2])
    try:
        named = reserve_cluster_name(PREFIX + sys.argv[1])
        redirect_output_to_log(named)
        from kube.cli.envtest.process import run_cluster_until_signal  # noqa: PLC0415  # lazy import: imports are faster once the garbage collector is off

        logging.configure(level="WARNING")
        settings["nodes"] = [
            _build_node_config(number, fields) for number, fields in enumerate(settings["nodes"])
        ]
        settings |= {"listen": tuple(settings["listen"]), "image_dir": image_directory().absolute()}
        run(run_cluster_until_signal(settings, partial(_register_cluster, named)))
    except (CommandError, KubeconfigError, msgspec.ValidationError) as error:
        sys.exit(f"ERROR: failed to create cluster: {error}")


if __name__ == "__main__":
    main()
