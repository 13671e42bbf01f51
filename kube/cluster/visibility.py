"""Makes a running cluster known to ``kube list`` and the other commands."""

import os
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Protocol

from kube.api.helpers.nodes import is_node_ready
from kube.apiserver.http.tls import CHECK_SECONDS
from kube.base.concurrency.offload import compute_in_thread
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, get_logger
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.cluster.config import ClusterConfig
from kube.cluster.names import EMBEDDED_KEY, ClusterNameError, Facts, reserve_cluster_name
from kube.dashboard.interface import ObservedCluster
from kube.etcd.client.config import Etcd3Config
lazy from kube.dashboard.server import Dashboard


class _Cluster(ObservedCluster, Protocol):
    config: ClusterConfig

    @property
    def url(self) -> str: ...
    @property
    def kubernetes_version(self) -> str: ...
    @property
    def runtime(self) -> tuple[str, str]: ...


def describe_cluster(cluster: _Cluster, name: str, kubeconfig_path: Path) -> Facts:
    config = cluster.config
    store = str(config.data_dir or "memory")
    if config.store is not None:  # a URL may contain a password
        store = (
            f"etcd at {', '.join(config.store.endpoints)}"
            if isinstance(config.store, Etcd3Config)
            else "external"
        )
    facts = {
        "name": name,
        "server": cluster.url,
        "kubeconfig": str(kubeconfig_path.expanduser().absolute()),
        "version": f"v{cluster.kubernetes_version}.0",
        "nodes": len(cluster.nodes),
        "replicas": config.replicas if config.store is None else 0,
        "store": store,
        "runtime": cluster.runtime[0],
        "runtimeReason": cluster.runtime[1],
        "pid": os.getpid(),
    }
    if config.host_images or any(rule.host_image for rule in config.image_rules):
        facts["hasHostImages"] = True
    seen = (
        each.state.node for each in cluster.nodes.values() if each.state and each.state.node.metadata.name
    )
    if waiting := sum(not node.spec.pod_cidr and not is_node_ready(node) for node in seen):
        facts["nodesWithoutPodCIDR"] = waiting
    if cluster.published:
        facts["published"] = cluster.published
    return facts


async def renew_kubeconfig(
    cluster: _Cluster, written: kubeconfig.Kubeconfig, write: Callable[[kubeconfig.Kubeconfig], object]
) -> None:
    """Calls ``write`` in a thread whenever the kubeconfig's certificate has been renewed."""
    while True:
        await cluster.system.clock.sleep(CHECK_SECONDS)
        if cluster.url and (current := cluster.kubeconfig(written.current_context)).users != written.users:
            try:
                await compute_in_thread(partial(write, current))
                written = current
            except KubeconfigError as error:
                get_logger(__name__).warning("kubeconfig not renewed", error=str(error))


@asynccontextmanager
async def make_visible(cluster: _Cluster, name: str) -> AsyncIterator[str]:
    """Implements ``Cluster(name=...)``, and yields the dashboard's link. Raises ListenError."""
    async with AsyncExitStack() as parts:
        page = Dashboard(cluster)
        parts.push_async_callback(page.stop)
        await page.start()
        files = parts.enter_context(ExitStack())
        tasks = TaskOwner("kubeconfig")
        parts.push_async_callback(tasks.aclose)
        try:
            _register(cluster, name, page.link, files, tasks)
        except (ClusterNameError, KubeconfigError) as error:
            # The application itself works without a home directory.
            get_logger(USER).warning("kube list and kube why won't find this cluster", reason=str(error))
        yield page.link


def _register(cluster: _Cluster, name: str, link: str, files: ExitStack, tasks: TaskOwner) -> None:
    named = reserve_cluster_name(None, stem=name)
    files.callback(named.release_name)
    if named.name != name:
        get_logger(USER).warning(f'another cluster has the name "{name}", so this one is "{named.name}"')
    path = named.kubeconfig.expanduser()
    written = cluster.kubeconfig(named.context)
    kubeconfig.write(path, written)
    files.callback(_remove_kubeconfig, path, written)
    rewrite = partial(kubeconfig.write_keeping_other_entries, path, make_current=False)
    tasks.start(renew_kubeconfig(cluster, written, rewrite), name="renew")
    facts = describe_cluster(cluster, named.name, path) | {"dashboard": link, EMBEDDED_KEY: True}
    files.enter_context(named.publish_in_cluster_list(facts))


def _remove_kubeconfig(path: Path, written: kubeconfig.Kubeconfig) -> None:
    """While $KUBECONFIG named the file, other tools may have saved their credentials in it."""
    with suppress(KubeconfigError):
        if kubeconfig.has_other_entries(path, written):
            kubeconfig.remove_kubeconfig_entries(path, *written.contexts, *written.users)
        else:
            path.unlink(missing_ok=True)
