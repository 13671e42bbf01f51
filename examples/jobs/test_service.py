"""Runs the service in a process of its own, with tasks that misbehave, and kills it twice."""

import asyncio
import hashlib
import re
import site
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import service
from aiohttp import ClientSession


async def exit_process(_: str) -> str:
    sys.exit(3)


async def cancel(_: str) -> str:
    raise asyncio.CancelledError


async def return_wrong_type(_: str) -> Any:
    return True


GOOD = [("digest", "costs $$5 at $(HOSTNAME)"), ("sleep", "0.2")]
BAD = [("exit", ""), ("cancel", ""), ("wrong-type", ""), ("sleep", "soon"), ("sleep", "3600")]
MIX = GOOD * 10 + BAD
JOBS = {f"job-{number}": MIX[number % len(MIX)] for number in range(500)}


@pytest.fixture(autouse=True)
def use_temporary_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A cluster with a name registers in ~/.kube, and can't clean up if it is killed."""
    monkeypatch.setenv("PYTHONUSERBASE", site.getuserbase())  # keeps the packages of pip install --user
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))


@asynccontextmanager
async def run_and_kill(data_dir: Path) -> AsyncIterator[ClientSession]:
    arguments = ("-u", __file__, f"--data-dir={data_dir}", "--port=0")
    process = await asyncio.create_subprocess_exec(sys.executable, *arguments, stdout=asyncio.subprocess.PIPE)
    try:
        assert process.stdout
        (url,) = re.findall(r"http://\S+", (await process.stdout.readline()).decode())
        async with ClientSession(url) as session:
            yield session
    finally:
        process.kill()
        await process.communicate()


async def submit(session: ClientSession, name: str) -> None:
    task, text = JOBS[name]
    async with session.put(f"/jobs/{name}", params={"task": task}, data=text) as response:
        assert response.status == 202, await response.text()


async def get(session: ClientSession, path: str) -> Any:
    async with session.get(path, raise_for_status=True) as response:
        return await response.json()


async def run_jobs(data_dir: Path) -> dict[str, Any]:
    names = list(JOBS)
    for batch in (names[:250], names[250:]):
        async with run_and_kill(data_dir) as session:
            await asyncio.gather(*[submit(session, name) for name in batch])
            assert (await get(session, "/jobs"))["jobs"]["Active"]
    async with run_and_kill(data_dir) as session, asyncio.timeout(300):
        while "Active" in (await get(session, "/jobs"))["jobs"]:  # noqa: ASYNC110  # polls another process
            await asyncio.sleep(1)
        return {name: await get(session, f"/jobs/{name}") for name in names}


def test_every_accepted_job_completes_or_fails_despite_two_crashes(tmp_path: Path) -> None:
    for name, found in asyncio.run(run_jobs(tmp_path / "data")).items():
        task, text = JOBS[name]
        if (task, text) in BAD:
            assert found == {"state": "Failed", "result": None}, name
        else:
            result = hashlib.sha256(text.encode()).hexdigest() if task == "digest" else "slept"
            assert found == {"state": "Complete", "result": result}, name


if __name__ == "__main__":
    service.TASKS.update({"exit": exit_process, "cancel": cancel, "wrong-type": return_wrong_type})
    service.main()
