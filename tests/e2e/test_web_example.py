"""The application in examples/web, served by uvicorn and shown in Chromium."""

import asyncio
import signal
import subprocess
import sys
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.dashboard.browser import chromium, programs
from tests.e2e.harness import REPOSITORY, missing
from tests.store.servers import free_port

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform == "win32", reason="sends SIGINT")]

SUMMARY_IS = "document.querySelector('p').textContent === arguments[0]"


@asynccontextmanager
async def uvicorn(port, home):
    """Serves the example, and checks on exit that one Ctrl-C ends it cleanly."""
    server = await asyncio.create_subprocess_exec(
        *(sys.executable, "-B", "-m", "uvicorn", "app:app", f"--port={port}"),
        cwd=REPOSITORY / "examples/web",
        env={"HOME": str(home), "PYTHONPATH": str(REPOSITORY)},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    )
    try:
        log = await server.stderr.readuntil(b"Uvicorn running")
        yield
        server.send_signal(signal.SIGINT)
        async with asyncio.timeout(60):
            log += (await server.communicate())[1]
        assert server.returncode == 0, log.decode()
        assert b"Application shutdown complete" in log
        assert all(line.startswith((b"INFO", b"Dashboard: ")) for line in log.splitlines()), log.decode()
    finally:
        with suppress(ProcessLookupError):
            server.kill()
        await server.communicate()


@asynccontextmanager
async def relay(port):
    """Yields the port of a TCP proxy, and a function that breaks its connections."""
    writers, tasks = [], []

    async def copy(reader, writer):
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                writer.write(data)
        writer.close()

    async def serve(reader, writer):
        tasks.append(asyncio.current_task())
        backend_reader, backend_writer = await asyncio.open_connection("127.0.0.1", port)
        writers.extend((writer, backend_writer))
        await asyncio.gather(copy(reader, backend_writer), copy(backend_reader, writer))

    def cut():
        while writers:
            writers.pop().transport.abort()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        try:
            yield server.sockets[0].getsockname()[1], cut
        finally:
            server.close()
            cut()
            await asyncio.gather(*tasks, return_exceptions=True)


async def test_the_page_follows_1000_pods_across_a_reconnect_and_ctrl_c_ends_the_server(tmp_path):
    if programs() is None:
        missing("chromium", "Chromium and chromedriver are not installed")
    port = free_port()
    with TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        async with chromium(Path(profile)) as browser, uvicorn(port, tmp_path):
            async with relay(port) as (front, cut):
                await browser.open(f"http://127.0.0.1:{front}/")
                await browser.until(SUMMARY_IS, "3 of 3 running")
                await browser.run("window.opens = 0; source.addEventListener('open', () => opens++)")
                await browser.run("document.querySelector('button').click()")
                await browser.until(SUMMARY_IS, "1000 of 1000 running")
                assert await browser.run("return [opens, list.children.length]") == [0, 1000]

                await browser.run("return fetch('scale?replicas=900', {method: 'POST'}).then(() => 0)")
                cut()
                await browser.until(f"opens && {SUMMARY_IS}", "900 of 900 running")
            await browser.open(f"http://127.0.0.1:{port}/")  # a stream is open at Ctrl-C
            await browser.until(SUMMARY_IS, "900 of 900 running")
