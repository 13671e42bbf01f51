"""A headless Firefox, driven by geckodriver. What plain WebDriver lacks goes over WebDriver BiDi."""

import asyncio
import os
import shutil
import subprocess
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.dashboard.browser import Browser, starting_session
from tests.e2e.harness import missing
from tests.store.servers import free_port

PREFERENCES = {
    "app.normandy.enabled": False,
    "app.update.disabledForTesting": True,
    "browser.newtabpage.enabled": False,
    "browser.region.update.enabled": False,
    "browser.safebrowsing.downloads.enabled": False,
    "browser.safebrowsing.malware.enabled": False,
    "browser.safebrowsing.phishing.enabled": False,
    "datareporting.healthreport.uploadEnabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    "dom.push.connection.enabled": False,
    "extensions.systemAddon.update.enabled": False,
    "extensions.update.enabled": False,
    "media.gmp-manager.updateEnabled": False,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
    "network.dns.disabled": True,
    "network.proxy.type": 0,
    "network.trr.mode": 5,
    "toolkit.telemetry.enabled": False,
}
"""No updates, telemetry or other background requests. The tests' servers have addresses, so they need no DNS."""


class Firefox(Browser):
    async def _send(self, method: str, **parameters) -> list[dict]:
        """Sends a BiDi command, and returns the events that arrive before its result."""
        events = []
        async with self._http.ws_connect(self.capabilities["webSocketUrl"]) as socket:
            await socket.send_json({"id": 1, "method": method, "params": parameters})
            while (message := await socket.receive_json())["type"] == "event":
                events.append(message["params"])
        assert message["type"] == "success", message
        return events

    async def emulate_width(self, pixels: int) -> None:
        tab, viewport = await self.call("GET", "/window"), {"width": pixels, "height": 800}
        await self._send("browsingContext.setViewport", context=tab, viewport=viewport)

    async def complaints(self) -> list[str]:
        """The pages' errors. A subscription first delivers those that have been logged so far."""
        wanted = {"events": ["log.entryAdded"]}
        entries = await self._send("session.subscribe", **wanted)
        await self._send("session.unsubscribe", **wanted)
        return [each["text"] for each in entries]


async def is_listening(port: int) -> bool:
    try:
        _, writer = await asyncio.open_connection("127.0.0.1", port)
    except ConnectionRefusedError:
        return False
    writer.close()
    await writer.wait_closed()
    return True


@asynccontextmanager
async def launching_firefox() -> AsyncIterator[Browser]:
    binary = shutil.which("firefox-esr") or shutil.which("firefox")
    program = shutil.which(os.environ.get("KUBE_TEST_GECKODRIVER", "geckodriver"))
    if not binary or not program:
        missing("firefox", "Firefox and geckodriver are not installed")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        port = free_port()
        driver = await asyncio.create_subprocess_exec(
            program,
            *(f"--port={port}", f"--websocket-port={free_port()}", f"--profile-root={home}"),
            env=os.environ | {"HOME": home, "MOZ_CRASHREPORTER_DISABLE": "1"},
            stdout=subprocess.DEVNULL,  # Firefox would fill a pipe
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        try:
            while not await is_listening(port):
                assert driver.returncode is None, "geckodriver has ended"
                await asyncio.sleep(0.02)
            arguments = ["--headless", "--width=1360", "--height=850"]
            options = {"binary": binary, "args": arguments, "prefs": PREFERENCES}
            wanted = {"moz:firefoxOptions": options, "webSocketUrl": True}
            async with starting_session(Firefox, port, wanted) as browser:
                yield browser
        finally:
            driver.terminate()
            await driver.wait()
