import asyncio
import socket

import pytest

from kube.actors.network import route_waits
from kube.actors.network.programs import lookups
from tests.actors.network.programs.world import World
from tests.counts import restoring_counts
from tests.leftovers import leaving_nothing


@pytest.fixture
async def world(monkeypatch):
    """No wait times out, and the host's resolver knows only the names that start with "public"."""

    async def resolve(name, _):
        if not name.startswith("public"):
            raise socket.gaierror

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", resolve)
    for module in (route_waits, lookups):
        monkeypatch.setattr(module, "PROPAGATION_SECONDS", 1e6)
    async with leaving_nothing(), World() as world:
        world.complete_lists()
        async with restoring_counts():
            yield world
            world.delete_everything()


@pytest.fixture
def no_waits(world, monkeypatch):
    for module in (route_waits, lookups):
        monkeypatch.setattr(module, "PROPAGATION_SECONDS", 0)
