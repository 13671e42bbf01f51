"""Ordinary HTTP clients, with their default settings, get a late small event of every kind of stream at once."""

import asyncio
import os
import shutil
import subprocess
import sys
import time
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from kube import Cluster, ImageRule, write_kubeconfig
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.http.messages import HttpRequest
from tests.dashboard.browser import chromium, programs
from tests.e2e.harness import REPOSITORY, missing
from tests.store.servers import free_port

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform == "win32", reason="needs Unix programs")]

SOURCES = Path(__file__).with_name("stream_clients")
TOKEN = "secret"
WATCH = "/api/v1/namespaces/default/configmaps?watch=true"
STREAMS = {
    "plain": WATCH,
    "bookmarks": f"{WATCH}&allowWatchBookmarks=true",
    "list": f"{WATCH}&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan",
    "log": "/api/v1/namespaces/default/pods/talker/log?follow=true",
}
NGINX = """
daemon off; master_process off; pid {home}/pid; events {{}}
http {{
  access_log off; {temporary}
  server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass {url}; }} }}
}}
"""


def require(program):
    if (found := shutil.which(program, path=f"{os.environ['PATH']}{os.pathsep}/usr/sbin")) is None:
        missing(program, "not installed")
    return found


@asynccontextmanager
async def running(home, *command):
    trust = dict.fromkeys(("SSL_CERT_FILE", "CURL_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"), str(home / "ca.crt"))
    environment = {"HOME": str(home), "PYTHONUNBUFFERED": "1", **trust}
    process = await asyncio.create_subprocess_exec(*command, stdout=subprocess.PIPE, env=environment)
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.communicate()


@asynccontextmanager
async def follow_with_program(home, *command):
    """Yields a function that waits until the client has shown a text."""
    async with running(home, *command) as process:

        async def shown(text):
            while text.encode() not in (line := await process.stdout.readline()):
                assert line, f"the client has ended before {text}"

        yield shown


@asynccontextmanager
async def follow_with_browser(browser, url):
    script = (SOURCES / "follow.js").read_text()
    script += "window.text = ''; window.hasEnded = false;"
    script += "follow(...arguments, (more) => text += more).finally(() => hasEnded = true);"

    async def shown(text):
        await browser.until("hasEnded || text.includes(arguments[0])", text)
        assert text in await browser.run("return text"), await browser.complaints()

    await browser.open_api_server(url.partition("/api/")[0])
    await browser.run(script, url, TOKEN)
    yield shown


async def start_nginx(stack, home, url):
    port = free_port()
    temporary = " ".join(
        f"{each}_temp_path {home}/{each};" for each in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    (home / "nginx.conf").write_text(NGINX.format(home=home, port=port, url=url, temporary=temporary))
    command = require("nginx"), "-e", home / "log", "-p", home, "-c", home / "nginx.conf"
    nginx = await stack.enter_async_context(running(home, *command))
    while not (home / "pid").exists():
        assert nginx.returncode is None, (home / "log").read_text()
        await asyncio.sleep(0.01)
    return f"http://127.0.0.1:{port}"


async def build_go_client(home):
    for source in (*(REPOSITORY / "examples/go").glob("go.*"), SOURCES / "follow.go"):
        shutil.copy(source, home)
    build = await asyncio.create_subprocess_exec(require("go"), "build", "-o", "follow", ".", cwd=home)
    assert await build.wait() == 0


async def prepare(stack, client, home, url):
    """Returns a function that makes the client follow one of the streams."""
    if client == "chromium":
        if programs() is None:
            missing("chromium", "Chromium and chromedriver are not installed")
        profile = Path(stack.enter_context(TemporaryDirectory(ignore_cleanup_errors=True)))
        browser = await stack.enter_async_context(chromium(profile, "--ignore-certificate-errors"))
        return lambda stream: follow_with_browser(browser, url + STREAMS[stream])
    if client == "client-go":
        await build_go_client(home)
        return lambda stream: follow_with_program(home, home / "follow", home / "kubeconfig", stream)
    if client == "node":
        command = require("node"), SOURCES / "follow.js"
    elif client in ("httpx", "requests", "aiohttp"):
        command = sys.executable, SOURCES / "follow.py", client
    else:
        if client == "nginx":
            url = await start_nginx(stack, home, url)
        # -N only keeps curl from buffering its output, which is a pipe here.
        curl = require("curl"), "-sSN", *client.split()[1:], "--oauth2-bearer", TOKEN
        return lambda stream: follow_with_program(home, *curl, url + STREAMS[stream])
    return lambda stream: follow_with_program(home, *command, url + STREAMS[stream], TOKEN)


@pytest.mark.timeout(3600)  # The first run downloads and compiles client-go.
@pytest.mark.parametrize(
    "client",
    ["curl", "curl --compressed", "httpx", "requests", "aiohttp", "node", "chromium", "client-go", "nginx"],
)
async def test_a_late_small_event_arrives_within_a_second(client, tmp_path, monkeypatch):
    lines = asyncio.Queue()

    async def talk(pod):
        while True:
            pod.log(await lines.get())

    async def emit(stream, name, size=0):
        if stream == "log":
            lines.put_nowait(name)
        else:
            body = {"metadata": {"name": name}, "data": {"a": "x" * size}}
            await cluster.client.apply({"apiVersion": "v1", "kind": "ConfigMap", **body})

    async with AsyncExitStack() as stack:
        cluster = await stack.enter_async_context(
            Cluster(
                listen=("127.0.0.1", 0),
                tokens={TOKEN: UserInfo(username="admin", groups=("system:masters",))},
                programs=[ImageRule(image="talker", run=talk)],
                manifests="{apiVersion: v1, kind: Pod, metadata: {name: talker}, spec: {containers: [{name: a, image: talker}]}}",
            )
        )
        await cluster.client.wait_for("pod", "talker")
        write_kubeconfig(tmp_path / "kubeconfig", cluster.kubeconfig())
        (tmp_path / "ca.crt").write_bytes(cluster.kubeconfig().checked_connection(None).ca)
        for number in range(10):
            await emit("list", f"large-{number}", 30_000)
        follow = await prepare(stack, client, tmp_path, cluster.url)

        # Only a client on another machine gets a compressed streaming list.
        for number, (stream, is_local) in enumerate([*((each, True) for each in STREAMS), ("list", False)]):
            monkeypatch.setattr(HttpRequest, "is_from_loopback", is_local)
            await emit(stream, f"ready-{number}")
            async with follow(stream) as shown, asyncio.timeout(120):
                await shown(f"ready-{number}")
                # Each event must arrive without another one behind it. A busy machine gets more attempts.
                for attempt in range(20):
                    began = time.monotonic()
                    await emit(stream, name := f"late-{number}-{attempt}")
                    await shown(name)
                    if (seconds := time.monotonic() - began) < 1:
                        break
                assert seconds < 1, stream
