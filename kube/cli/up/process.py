"""Runs the cluster of ``kube up`` until Ctrl-C."""

import asyncio
import errno
import gc
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import AsyncExitStack, ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apiserver.server import ListenError
from kube.base.logging import get_logger
from kube.base.private_files import is_disk_full_error, mark_secret
from kube.cli.dashboard import SIGNAL_KEY
from kube.cli.errors import CommandError, warn
from kube.cli.heap import GC_THRESHOLDS
from kube.cli.runner import install_stop_handlers, run_until_stopped
from kube.cli.up.announcement import print_ready_message
from kube.cli.up.foreground import build_foreground_settings, format_kubectl
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.cluster.cluster import Cluster
from kube.cluster.names import HOME_KUBECONFIG, ClusterNameError, Facts, NamedCluster
from kube.cluster.visibility import describe_cluster, renew_kubeconfig
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from kube.etcd.client.config import EtcdURLError
from kube.sdk.rendering import RenderError
from kube.store.errors import StoreError
from kube.store.wal.disk import DataDirectoryError
lazy from kube.cli.up import application, problems, watch
lazy from kube.cli.up.live import show_status_line
lazy from kube.cluster.manifest_changes import describe_rejection
lazy from kube.dashboard.server import Dashboard
lazy from kube.sdk.manifest_reader import expand_charts

DEFAULT_PORT: Final = 6443


async def run_cluster_until_stopped(
    settings: dict[str, Any],
    path: Path,
    cluster: NamedCluster,
    *,
    merge: bool,
    as_json: bool,
    dashboard: bool = False,
    watched: watch.WatchedFlags | None = None,
) -> None:
    """Runs ``Cluster(**settings)`` and writes its kubeconfig to ``path``. Raises CommandError."""
    stopped = asyncio.Event()
    install_stop_handlers(stopped.set)
    mark_secret(path)  # pods may start before it is written
    kubectl = format_kubectl(path)
    running, page = await _start_cluster(settings, stopped, kubectl, watches=watched is not None), None
    if running is None:
        return
    listing = ExitStack()  # kube down must find a cluster that is still stopping
    try:
        written = running.kubeconfig(cluster.context)
        paths = await asyncio.to_thread(_write_kubeconfigs, written, path, cluster, merge=merge)
        facts = _build_cluster_info(running, settings, cluster, paths[-1])
        beside = [partial(_renew_kubeconfig, running, written, paths)]
        if "manifests" in settings:
            items = expand_charts(settings["manifests"])
            facts |= await application.describe_application(running, items)
            reporter = problems.StartProblems(running.client, items, kubectl)
            await reporter.report_first()
            beside.append(partial(reporter.report_until_ready))
        if watched is not None:
            beside.append(partial(watch.SourceWatcher(running, watched).run))
        if dashboard:
            page = await _start_dashboard(running, cluster)
            facts["dashboard"] = page.link
        # The objects created during startup are long-lived, so the garbage collector can skip them.
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLDS)
        gc.enable()
        if (
            _is_terminal_foreground_process()
            and not as_json
            and not running.config.print_logs
            and watched is None
        ):
            beside.append(partial(show_status_line, running))
        published = dict(facts)
        if sys.platform != "win32" and page is None and cluster.is_name_reserved:
            wanted, published[SIGNAL_KEY] = asyncio.Event(), int(signal.SIGUSR1)
            asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, wanted.set)
            beside.append(partial(_serve_dashboard_on_request, running, wanted, cluster, published))
        listing.enter_context(cluster.publish_in_cluster_list(published))
        with _ignore_full_disk():
            print_ready_message(facts, path, as_json=as_json)
        await run_until_stopped(stopped, running.wait(), *[start() for start in beside])
    except StoreError as error:
        raise CommandError(str(error)) from None
    finally:
        with listing:
            if page is not None:
                await page.stop()
            await running.stop()


async def _start_cluster(
    settings: dict[str, Any], stopped: asyncio.Event, kubectl: str = "kubectl", *, watches: bool = False
) -> Cluster | None:
    """Start the cluster, and return it, or None if the user interrupts the start. Raises CommandError.

    If the user chose no port, the cluster listens on 6443, or on a free port if that one is in use.
    """
    host, port = settings["listen"]
    try:
        address: dict[str, Any] = {"listen": (host, DEFAULT_PORT if port is None else port)}
        running = Cluster(**settings | address | build_foreground_settings(kubectl, watches=watches))
    except ValueError as error:
        raise CommandError(str(error)) from None
    try:
        return running if await run_until_stopped(stopped, running.start()) else None
    except ListenError as error:
        is_in_use = getattr(error.__cause__, "errno", None) == errno.EADDRINUSE
        if port is None and error.port == DEFAULT_PORT and is_in_use:
            return await _start_cluster({**settings, "listen": (host, 0)}, stopped, kubectl, watches=watches)
        is_published = any(each.startswith(f"{error.port}:") for each in running.config.publish)
        flag = "--publish" if is_published else "--port (or --etcd-port)"
        raise CommandError(f"{error}; choose another port with {flag}, or 0 for a free one") from None
    except ApiError as error:
        raise CommandError(describe_rejection(error)) from None
    except (
        StoreError,
        EtcdURLError,
        ConfigurationError,
        DataDirectoryError,
        TimeoutError,
        RuntimeServiceError,
        RuntimeUnavailableError,
        RenderError,
    ) as error:
        raise CommandError("\n".join([str(error), *getattr(error, "__notes__", ())])) from None


def _is_terminal_foreground_process() -> bool:
    """Returns whether this is the terminal's foreground process. A background job must not redraw the user's
    prompt line.
    """
    try:
        return sys.stdout.isatty() and (sys.platform == "win32" or os.tcgetpgrp(1) == os.getpgrp())
    except OSError:  # stdout is not the controlling terminal, so there is no job control
        return True


async def _start_dashboard(running: Cluster, cluster: NamedCluster) -> Dashboard:
    """Starts the dashboard server. Raises CommandError."""
    if cluster.is_name_reserved:
        advice = f"This command prints it: kube dashboard --name {cluster.name}"
    else:
        advice = (
            'It is in the first lines that kube up printed, after "Open:", or under "dashboard" in its JSON.'
        )
    page = Dashboard(running, advice)
    try:
        await page.start()
    except ListenError as error:
        raise CommandError(f"the dashboard {error}") from None
    return page


async def _serve_dashboard_on_request(
    running: Cluster, wanted: asyncio.Event, cluster: NamedCluster, facts: Facts
) -> None:
    """Starts the dashboard when ``kube dashboard`` asks for it. A failure leaves the cluster running."""
    while True:
        await wanted.wait()
        wanted.clear()
        try:
            async with AsyncExitStack() as parts:
                page = await _start_dashboard(running, cluster)
                parts.push_async_callback(page.stop)
                cluster.write_info({**facts, "dashboard": page.link})
                await asyncio.Event().wait()
        except (CommandError, ClusterNameError) as error:
            get_logger(__name__).warning("dashboard not started", error=error.message)


async def _renew_kubeconfig(running: Cluster, written: kubeconfig.Kubeconfig, paths: list[Path]) -> None:
    def write(current: kubeconfig.Kubeconfig) -> None:
        for path in paths:
            kubeconfig.write_keeping_other_entries(path, current, make_current=False)
        _update_home_kubeconfig_entry(current)

    await renew_kubeconfig(running, written, write)


def _write_kubeconfigs(
    config: kubeconfig.Kubeconfig, path: Path, cluster: NamedCluster, *, merge: bool
) -> list[Path]:
    """Writes the cluster's kubeconfig file and refreshes its entry in ~/.kube/config, if any. ``merge`` adds
    that entry and makes it the current context. Raises CommandError.

    Returns the cluster's files. The last one is for the commands that find the cluster by its name.
    """
    paths = [path.expanduser().absolute()]
    try:
        is_shared = kubeconfig.write_keeping_other_entries(paths[0], config, in_place_if_full=True)
        if is_shared and cluster.is_name_reserved and path != cluster.kubeconfig:
            # The user may make another cluster the current one of that file.
            paths.append(cluster.kubeconfig.expanduser())
            kubeconfig.write(paths[1], config)
    except KubeconfigError as error:
        raise CommandError(f"{error}; name another file with --kubeconfig") from None
    outdated = f"the context {cluster.context} in {HOME_KUBECONFIG} is out of date"
    remedy = f"kube kubeconfig --from {path} --merge"
    try:
        if merge:
            kubeconfig.merge_into_kubeconfig_file(HOME_KUBECONFIG.expanduser(), config)
        elif not _update_home_kubeconfig_entry(config) and cluster.is_name_reserved:
            with _ignore_full_disk():
                warn([f"{outdated}: it has another address. Replace it with: {remedy}"])
    except KubeconfigError as error:
        if merge and not is_disk_full_error(error.__cause__):
            raise CommandError(str(error)) from None
        with _ignore_full_disk():
            warn([f"{outdated}: {error}. Then run: {remedy}"])
    return paths


@contextmanager
def _ignore_full_disk() -> Iterator[None]:
    """The output may go to a file on a full disk. The cluster must run then too, so that objects can be deleted."""
    try:
        yield
    except OSError as error:
        if not is_disk_full_error(error):
            raise


def _update_home_kubeconfig_entry(config: kubeconfig.Kubeconfig) -> bool:
    """Refreshes the cluster's entry in ~/.kube/config, if any, because the CA can change on each start.
    Raises KubeconfigError.

    Returns False without writing if the entry has another server address, since it may belong to a different
    cluster.
    """
    name = config.current_context
    try:
        own = HOME_KUBECONFIG.expanduser()
        if name.encode() not in own.read_bytes():
            return True
    except OSError, RuntimeError:  # RuntimeError: there is no home directory
        return True
    entry = kubeconfig.load(own).clusters.get(name)
    if entry is not None:
        if entry.get("server") != config.clusters[name]["server"]:
            return False
        kubeconfig.merge_into_kubeconfig_file(own, config, make_current=False)
    return True


def _build_cluster_info(
    running: Cluster, settings: dict[str, Any], cluster: NamedCluster, path: Path
) -> Facts:
    facts = describe_cluster(running, cluster.name, path)
    if "data_dir" in settings and "store" not in settings:
        facts["store"] = str(settings["data_dir"])  # as the user wrote it
    if running.etcd_address is not None:
        facts["etcd"] = "http://{}:{}".format(*running.etcd_address)
    return facts
