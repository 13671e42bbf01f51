"""A short form of ``cluster/soak``, with small caches."""

import asyncio
import gc
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from benchmarks.cluster._named_things import NamedThings
from benchmarks.cluster.soak import at_rest, new_cluster, run_round
from tests.platforms import needs

PER_POD = {"ContainerProcessOrTask", "HostProgramContainerLog", "ProgramPod", "SimulatedPod", "_PodVolumes"}


def count_state_of_pods():
    return sum(type(each).__name__ in PER_POD for each in gc.get_objects())


@needs.proc
@pytest.mark.long
async def test_nothing_grows_when_names_are_never_reused(tmp_path, monkeypatch):
    monkeypatch.setattr("kube.actors.network.programs.listeners.MAX_ORPHANS", 1)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    things = NamedThings()

    async def measure():
        use = (await at_rest(cluster, tmp_path))._asdict()
        counts = {name: use[name] for name in ("descriptors", "threads", "files", "keys")}
        return Counter(counts, state_of_pods=count_state_of_pods())

    async with new_cluster(
        *things.rules, data_dir=tmp_path, max_events=20, namespace_deletion_delay=0
    ) as cluster:
        await things.start_long_lived_pods(cluster)
        await run_round(cluster, things, "first", jobs=4, clients=1)
        before = await measure()
        for name in ("second", "third"):
            await run_round(cluster, things, name, jobs=6, clients=0)
        for _ in range(60):  # the garbage collector and the kubelet may lag
            if not (growth := await measure() - before):
                break
        assert not growth
