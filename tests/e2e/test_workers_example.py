"""A FastAPI application runs Jobs and scales its workers, under uvicorn and under real load."""

import asyncio
import os
import subprocess
import sys

import aiohttp
import pytest

from tests.e2e.harness import REPOSITORY, interrupt, said
from tests.platforms.home import home_variables

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


@pytest.fixture
def url(tmp_path):
    process = subprocess.Popen(
        [sys.executable, "-m", "uvicorn", "gateway:app", "--port", "0", "--no-access-log"],
        cwd=REPOSITORY / "examples/workers",
        env=os.environ | home_variables(tmp_path),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    try:
        yield said(process, r"running on (http://\S+)")[1]
    finally:
        interrupt(process)


async def call(session, method, path):
    async with session.request(method, path) as response:
        return await response.text()


async def run_jobs(session):
    for name, seconds in (("short", 2), ("endless", 9999), ("invalid", -1)):
        await call(session, "PUT", f"/jobs/{name}?seconds={seconds}")
    assert await call(session, "GET", "/jobs/short/log") == "2\n1\n"
    assert await call(session, "GET", "/jobs/short") == '"Complete"'
    assert "seconds must not be negative" in await call(session, "GET", "/jobs/invalid")
    async with session.get("/jobs/endless/log") as log:
        assert await log.content.readline() == b"9999\n"
        await call(session, "DELETE", "/jobs/endless")
        await log.read()
    assert "not found" in await call(session, "GET", "/jobs/endless")


async def test_jobs_are_followed_and_cancelled_while_the_workers_follow_their_load(url):
    async def send_load():
        while True:
            assert len(await call(session, "GET", "/hashes/abc")) == 66
            await asyncio.sleep(0.2)

    async with aiohttp.ClientSession(url) as session, session.get("/workers") as counts:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(run_jobs(session))
            load = tasks.create_task(send_load())
            await anext(line async for line in counts.content if int(line) > 1)
            load.cancel()
        await anext(line async for line in counts.content if int(line) == 1)
