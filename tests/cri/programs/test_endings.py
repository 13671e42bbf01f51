"""A dead coroutine has no further effect, and the host does not suffer for that."""

import asyncio
import sqlite3
from contextlib import closing, suppress

import pytest

from kube import ApiError, Cluster
from tests.cri.programs.workloads import build_pod, idle

VOLUME = {
    "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    "spec": {"volumes": [{"name": "data", "emptyDir": {}}]},
}


class Pool:
    """Like a connection pool, it starts its worker at its first use."""

    def __init__(self):
        self.requests = asyncio.Queue()
        self.worker = None

    async def work(self):
        while True:
            (await self.requests.get()).set_result("answer")

    async def ask(self):
        self.worker = self.worker or asyncio.create_task(self.work())
        self.requests.put_nowait(answer := asyncio.get_running_loop().create_future())
        return await answer


@pytest.mark.parametrize("ending", ["delete", "kill", "stop"])
async def test_a_containers_tasks_end_with_it_but_a_pool_of_the_host_does_not(ending):
    pool, lock, tasks, started = Pool(), asyncio.Lock(), [], asyncio.Event()

    async def hold_lock():
        async with lock:
            try:
                started.set()
                await idle(None)
            finally:
                await idle(None)

    async def ignore_cancellation():
        while True:
            with suppress(asyncio.CancelledError):
                await idle(None)

    async def main(pod):
        await pool.ask()
        tasks.extend(asyncio.create_task(each()) for each in (ignore_cancellation, hold_lock))
        await idle(pod)

    async with asyncio.timeout(60):
        async with Cluster(programs={"web": main}, manifests=build_pod()) as cluster:
            await started.wait()
            if ending == "delete":
                await cluster.client.delete("pod/web")
            elif ending == "kill":
                await cluster.kill_node("node-0")
            if ending != "stop":
                await asyncio.wait(tasks)
        await asyncio.wait(tasks)
        assert not lock.locked()
        assert await pool.ask() == "answer"
    pool.worker.cancel()


async def test_a_killed_coroutine_changes_neither_its_volume_nor_the_cluster():
    started, ended, errors = asyncio.Queue(), asyncio.Event(), []

    async def main(pod):
        folder = pod.path("/data")
        with (folder / "open").open("w") as file, closing(sqlite3.connect(folder / "db")) as database:
            database.execute("create table notes (text)")
            database.execute("insert into notes values ('a')")
            try:
                started.put_nowait(folder)
                await idle(pod)
            finally:
                file.write("saved")
                database.commit()
                with suppress(OSError):
                    (folder / "new").write_text("saved")
                try:
                    await pod.client.get("pod/web")
                except ApiError as error:
                    errors.append(str(error))
                ended.set()

    async with Cluster(programs={"web": main}, manifests=build_pod(**VOLUME)) as cluster:
        folder = await started.get()
        await cluster.kill_node("node-0")
        await ended.wait()
        assert (folder / "open").read_text() == ""
        assert not (folder / "new").exists()
        with closing(sqlite3.connect(folder / "db")) as database:
            assert not database.execute("select * from notes").fetchall()
    assert errors == ["Unauthorized: the container has ended"]


async def test_a_coroutine_that_ignores_its_cancellation_is_killed_without_an_internal_error(caplog):
    started = asyncio.Event()

    async def main(pod):
        started.set()
        while True:
            with suppress(asyncio.CancelledError):
                await idle(pod)

    async with Cluster(programs={"web": main}, manifests=build_pod(), shutdown_grace_period=0.1):
        await started.wait()
    assert "killed before they had stopped: web/" in caplog.text
    assert "task failed" not in caplog.text
