"""A headless Chromium, driven by chromedriver over the WebDriver protocol."""

import asyncio
import os
import re
import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp

from tests.store.servers import free_port

ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
"""The key of an element's id, a constant of the protocol."""
ARGUMENTS = (
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--window-size=1360,850",
)
KEYS = {"Enter": "\ue007", "Escape": "\ue00c", "Down": "\ue015"}


def programs() -> tuple[str, str] | None:
    """The paths of Chromium and chromedriver, if both are installed."""
    found = tuple(shutil.which(name) for name in ("chromium", "chromedriver"))
    return found if all(found) else None


class Browser:
    def __init__(self, http: aiohttp.ClientSession, session: str, capabilities: dict) -> None:
        self._http = http
        self._session = session
        self.capabilities = capabilities

    @asynccontextmanager
    async def lend_window(self) -> AsyncIterator[Browser]:
        """Yields a new window for use on the current event loop, and finally closes all but the first."""
        async with aiohttp.ClientSession() as http:
            browser = type(self)(http, self._session, self.capabilities)
            first = await browser.call("GET", "/window")
            await browser.open_window("about:blank")
            await browser.complaints()  # those of earlier tests
            try:
                yield browser
            finally:
                for handle in set(await browser.call("GET", "/window/handles")) - {first}:
                    await browser.switch_to(handle)
                    await browser.call("DELETE", "/window")
                await browser.switch_to(first)

    async def call(self, method: str, path: str, **body):
        """Raises AssertionError with the driver's message."""
        url = f"{self._session}{path}"
        async with self._http.request(method, url, json=body if method == "POST" else None) as response:
            value = (await response.json())["value"]
            assert response.status == 200, value["message"]
            return value

    async def open(self, url: str) -> None:
        await self.call("POST", "/url", url=url)

    async def reload(self) -> None:
        """Reloads as a user does. In Firefox, WebDriver's own command bypasses service workers."""
        await self.run("document.body.id = 'old'; location.reload()")
        await self.until("document.readyState == 'complete' && document.body.id != 'old'")

    async def open_api_server(self, url: str) -> None:
        """Opens a page of the API server without its icon. The server closes the connection of that anonymous
        request, and Chromium would fail a ``fetch`` that it has just assigned to the same connection.
        """
        for command, parameters in (("enable", {}), ("setBlockedURLs", {"urls": ["*/favicon.ico"]})):
            await self.call("POST", "/goog/cdp/execute", cmd=f"Network.{command}", params=parameters)
        await self.open(f"{url}/version")

    async def open_window(self, url: str) -> str:
        """Switches to a new window, which is visible beside the others, and returns its handle."""
        handle = (await self.call("POST", "/window/new", type="window"))["handle"]
        await self.switch_to(handle)
        await self.open(url)
        return handle

    async def switch_to(self, handle: str) -> None:
        await self.call("POST", "/window", handle=handle)

    async def emulate_width(self, pixels: int) -> None:
        """A window can't be as narrow as a phone."""
        metrics = {"width": pixels, "height": 800, "deviceScaleFactor": 1, "mobile": False}
        await self.call("POST", "/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride", params=metrics)

    async def run(self, script: str, *arguments):
        """The result of a function's body."""
        return await self.call("POST", "/execute/sync", script=script, args=arguments)

    async def until(self, script: str, *arguments, seconds: float = 120):
        """Wait until the expression is true, and return its value."""
        try:
            async with asyncio.timeout(seconds):
                while True:
                    if found := await self.run(f"return {script}", *arguments):
                        return found
                    await asyncio.sleep(0.02)
        except TimeoutError:
            shown = await self.run("return document.body.innerText")
            raise AssertionError(f"not true: {script}\n{shown}") from None

    async def press(self, keys: str) -> None:
        """Press keys where the focus is. The name of a special key stands for it."""
        element = await self.call("GET", "/element/active")
        await self.call("POST", f"/element/{element[ELEMENT]}/value", text=KEYS.get(keys, keys))

    async def complaints(self) -> list[str]:
        """What the browser has logged: errors, and what the content policy has blocked."""
        return [entry["message"] for entry in await self.call("POST", "/se/log", type="browser")]


@asynccontextmanager
async def starting_session(kind: type[Browser], port: int, wanted: dict) -> AsyncIterator[Browser]:
    """Asks the driver on this port to start a browser with the ``wanted`` capabilities."""
    async with aiohttp.ClientSession() as http:
        url = f"http://127.0.0.1:{port}/session"
        async with http.post(url, json={"capabilities": {"alwaysMatch": wanted}}) as response:
            value = (await response.json())["value"]
        assert "sessionId" in value, value
        browser = kind(http, f"{url}/{value['sessionId']}", value["capabilities"])
        try:
            yield browser
        finally:
            await browser.call("DELETE", "")


@asynccontextmanager
async def chromium(profile: Path, *arguments: str) -> AsyncIterator[Browser]:
    """``profile`` is an empty folder."""
    found = programs()
    assert found is not None
    environment = os.environ | {"HOME": str(profile)}  # Chromium writes there despite --user-data-dir
    driver = await asyncio.create_subprocess_exec(
        found[1],
        f"--port={free_port()}",  # for 0, it takes a port of IPv6, and exits if IPv4's is in use
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        port, output = None, ""
        while port is None:
            output += (line := (await driver.stdout.readline()).decode())
            assert line, f"chromedriver has ended:\n{output}"
            port = re.search(r"successfully on port (\d+)", line)
        flags = [*ARGUMENTS, f"--user-data-dir={profile}", *arguments]
        if hasattr(os, "geteuid") and os.geteuid() == 0:
            flags.append("--no-sandbox")  # Chromium does not start as root without it
        options = {"binary": found[0], "args": flags}
        wanted = {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}}
        async with starting_session(Browser, int(port[1]), wanted) as browser:
            yield browser
    finally:
        driver.terminate()
        await driver.wait()
