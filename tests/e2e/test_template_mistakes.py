"""After an ordinary mistake in the template ``services``, the terminal or one ``kube why`` names the cause."""

import asyncio
import os
import re
import shutil
import sys
from contextlib import suppress
from typing import NamedTuple

import aiohttp
import pytest

from tests.e2e.harness import REPOSITORY
from tests.platforms.home import home_variables
from tests.store.waiting import IdleTime


class Mistake(NamedTuple):
    file: str
    right: str
    wrong: str
    """Replaces the first occurrence of ``right``."""
    cause: str
    """A regular expression."""
    ask_about: str = ""
    """The argument of ``kube why``. Without one, the cause must be in the terminal."""


MISTAKES = {
    "import error": Mistake(
        "shop.py",
        "    items = ",
        "    import prices\n    items = ",
        "api has exited.*No module named 'prices'",
    ),
    "handler that raises": Mistake(
        "shop.py", '["item"] not in', '["itme"] not in', "api has raised.*KeyError: 'itme'"
    ),
    "blocking call": Mistake(
        "shop.py",
        "with database:",
        "import time; time.sleep(600)\n        with database:",
        r"blocks the event loop.*time.sleep\(600\)",
    ),
    "misspelt Service": Mistake("shop.py", '"api", 80', '"apy", 80', "there is no Service apy"),
    "wrong serviceName": Mistake(
        "shop.yaml",
        "serviceName: db",
        "serviceName: data",
        "hostname db-0 and the subdomain db .*serviceName",
    ),
    "wrong targetPort": Mistake(
        "shop.yaml", "targetPort: http}", "targetPort: 8000}", "api has the targetPort 8000, but .* 8080"
    ),
    "misspelt port name": Mistake(
        "shop.yaml", "targetPort: http,", "targetPort: web,", "front has the targetPort web, but .*http"
    ),
    "selector that matches nothing": Mistake(
        "shop.yaml",
        "selector: {app: api}",
        "selector: {app: apy}",
        "selects app=apy, but no running pod",
        "api",
    ),
    "missing Secret": Mistake(
        "shop.yaml",
        'value: "tea,coffee"',
        "valueFrom: {secretKeyRef: {name: menu, key: items}}",
        "Create the Secret menu",
        "api",
    ),
    "misspelt image": Mistake("shop.yaml", "image: shop:1", "image: shpo:1", "program.*shpo", "front"),
    "wrong probe path": Mistake("shop.yaml", "/healthz", "/health", r"/health\) fails.*404", "front"),
    "server on another port": Mistake(
        "shop.py", "serve(app, 8080)", "serve(app, 8000)", "readiness probe.*no program .* port 8080", "front"
    ),
}


async def place_order(terminal):
    while not (url := re.search(r"http://\S+/orders", terminal.read_text())):  # noqa: ASYNC110  # polls a file
        await asyncio.sleep(0.05)
    with suppress(aiohttp.ClientError):
        async with aiohttp.request("POST", f"{url[0]}/first", data="tea"):
            pass


@pytest.mark.long
@pytest.mark.parametrize("mistake", MISTAKES.values(), ids=MISTAKES)
async def test_the_cause_is_named(mistake, tmp_path):
    project = shutil.copytree(REPOSITORY / "examples/services", tmp_path / "shop")
    source = (project / mistake.file).read_text()
    assert mistake.right in source
    (project / mistake.file).write_text(source.replace(mistake.right, mistake.wrong, 1))
    terminal, answer = tmp_path / "terminal", tmp_path / "answer"
    environment = os.environ | home_variables(tmp_path)
    environment.pop("KUBECONFIG", None)

    async def start(output, *arguments):
        with output.open("w") as file:
            return await asyncio.create_subprocess_exec(
                sys.executable, *arguments, cwd=project, env=environment, stdout=file, stderr=file
            )

    shop = await start(terminal, "run_shop.py", "--port=0")
    ordering = asyncio.create_task(place_order(terminal))
    shown = ""
    seconds_in_why = 0.0  # they depend on how busy the machine is
    try:
        idle = IdleTime(shop.pid)
        while not re.search(mistake.cause, " ".join(shown.split())):
            assert idle.seconds() - seconds_in_why < 10, shown
            await asyncio.sleep(0.1)
            shown = terminal.read_text()
            if mistake.ask_about and "Dashboard: " in shown:
                await asyncio.sleep(1)  # each command takes much processor time
                began = idle.seconds()
                await (await start(answer, "-m", "kube", "why", mistake.ask_about)).wait()
                seconds_in_why += idle.seconds() - began
                shown = answer.read_text()
        assert "is simulated" not in shown
        assert "registry" not in shown
    finally:
        ordering.cancel()
        with suppress(ProcessLookupError):
            shop.kill()
        await asyncio.gather(ordering, shop.wait(), return_exceptions=True)
