"""Takes a snapshot of a running cluster, and sets the clock of a cluster that is started from a snapshot."""

from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import to_builtins
from msgspec.structs import replace

from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import enc_hook
from kube.base.clock import AdvanceableClock, Clock
from kube.base.concurrency.offload import run_in_thread
from kube.cluster.api import ClusterApiServer
from kube.cluster.config import RUNTIMES, ClusterConfig
from kube.cluster.nodes.in_process import ClusterNodes
from kube.kubelet.config import KubeletConfig
from kube.snapshots import store as stores
from kube.snapshots.contents import InheritedClusterSettings
from kube.snapshots.snapshot import Snapshot
from kube.store.kv import Store
lazy from kube.snapshots import files

_CLOCK_TOLERANCE_SECONDS: Final = 0.001


async def take_snapshot(
    config: ClusterConfig, store: Store, api: ClusterApiServer, machines: ClusterNodes, now: float
) -> Snapshot:
    """Implements ``Cluster.snapshot``. Raises StoreError or OSError."""
    running, killed = map(_switch_configs_to_simulated_runtime, machines.running_and_killed_node_configs())
    settings = InheritedClusterSettings(
        **{
            name: to_builtins(getattr(config, name), enc_hook=enc_hook)
            for name in InheritedClusterSettings.__struct_fields__
        }
    )
    with suppress(ApiError):  # the copy also infers the records from its pods
        await machines.store_program_records()
    contents = await stores.read_snapshot_contents(store, api.stored_keys())
    whole = replace(contents, nodes=running, killed=killed, settings=settings, time=now)
    if (folder := machines.find_volumes_folder()) is not None:
        archive, other_owners = await run_in_thread(partial(files.read_volumes, folder))
        whole = replace(whole, files=archive, has_other_owners=other_owners)
    return Snapshot(whole, unsaved={"encryption": config.encryption})


def choose_clock_for_restore(given: Clock | None, taken: float) -> Clock:
    """Returns the clock for a cluster started from a snapshot. Raises ValueError if the given clock is behind
    the snapshot's time.
    """
    if given is None:
        own = AdvanceableClock()
        own.ahead = max(0.0, taken - own.now())
        return own
    if given.now() < taken - _CLOCK_TOLERANCE_SECONDS:
        raise ValueError(
            f"the clock is {taken - given.now():.3f} s behind the snapshot: start it there, as in LoopClock(snapshot.time)"
        )
    return given


def _switch_configs_to_simulated_runtime(configs: Iterable[KubeletConfig]) -> tuple[KubeletConfig, ...]:
    """Switches the nodes to the simulated runtime, because real containers and their files can't be copied."""
    return tuple(replace(each, runtime=RUNTIMES[0], port=0) for each in configs)
