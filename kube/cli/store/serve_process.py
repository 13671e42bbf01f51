"""Runs ``kube store serve``: a store with all its members in one process, served over etcd's API."""

import asyncio
import contextlib
import json
import sys
from typing import Any

import click

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import StallTolerantClock, SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.cli.errors import CommandError
from kube.cli.runner import install_stop_handlers, run_until_stopped
from kube.cli.store.serving import EtcdApiServer, ServedUrls
from kube.store.config import StoreConfig
from kube.store.local import LocalStore
from kube.store.wal.directory import StoreDirectory, open_store
from kube.store.wal.disk import DataDirectoryError
from kube.store.wal.member_count import read_member_count


async def serve_store(flags: dict[str, Any]) -> None:
    """Runs until the process is signalled to stop. Raises CommandError."""
    if flags["replicas"] is None:
        count = 1 if flags["data_dir"] is None else read_member_count(flags["data_dir"], 1)
        flags = {**flags, "replicas": str(count)}
    api = EtcdApiServer(flags)
    config = StoreConfig(replicas=int(flags["replicas"]), **api.limits)
    stopped = asyncio.Event()
    install_stop_handlers(stopped.set)
    async with contextlib.AsyncExitStack() as parts:
        guard = StallTolerantClock(SystemClock())
        guard.start()
        parts.callback(guard.stop)
        rng = SeededRandom.system()
        directory = _open_directory(flags, rng, parts)
        store = LocalStore(config, guard, rng.fork("store"), directory=directory)
        parts.push_async_callback(store.aclose)
        system = ActorSystem(clock=guard, rng=rng)
        parts.push_async_callback(system.stop)
        await start_store_member_actors(system, store)
        served = await api.serve_store(store, guard, parts)
        await store.front.publish_attributes(flags["name"], served.advertised)
        tasks = await parts.enter_async_context(TaskOwner("store-serve"))
        tasks.start(api.run_auto_compaction(store, guard), name="auto-compaction")
        _print_ready_message(flags, served)
        await run_until_stopped(stopped, system.wait())


def _open_directory(
    flags: dict[str, Any], rng: SeededRandom, parts: contextlib.AsyncExitStack
) -> StoreDirectory | None:
    """Opens the data directory, or returns None without --data-dir. Raises CommandError."""
    path = flags["data_dir"]
    if path is None:
        return None
    try:
        directory = open_store(path, int(flags["replicas"]), rng.fork("directory"))
    except DataDirectoryError as error:
        raise CommandError(str(error)) from None
    parts.callback(directory.close)
    return directory


def _print_ready_message(flags: dict[str, Any], served: ServedUrls) -> None:
    data_dir = flags["data_dir"]
    if flags["output"] == "json":
        facts = {
            "endpoints": served.clients,
            "metrics": served.metrics,
            "replicas": int(flags["replicas"]),
            "dataDir": None if data_dir is None else str(data_dir),
        }
        click.echo(json.dumps(facts))
    else:
        members = "1 replica" if flags["replicas"] == "1" else f"{flags['replicas']} replicas"
        where = "in memory: data is lost when this process exits" if data_dir is None else f"in {data_dir}"
        click.echo(f"The store serves etcd's API at {', '.join(served.clients)} ({members}, {where})")
        click.echo(f"Try:  etcdctl --endpoints {served.clients[0]} put greeting hello")
    sys.stdout.flush()
