"""What the loop does for the tunnels through which libpq reaches the in-memory network."""

import asyncio
import os
import select
import socket
import time

from tests.platforms import needs
from tests.simulation.patches.runs import simulate, simulation


class Tunnel:
    def __init__(self, port=1):
        self.port, self.last_copy, self.closings = port, None, 0
        self.loop = asyncio.get_running_loop()
        self.loop.tunnels[self] = None

    def copy_data(self):
        self.last_copy = self.loop.time()

    def close(self):
        self.closings += 1


def test_a_tunnel_copies_data_while_no_code_blocks_and_is_closed_once():
    async def test():
        tunnel = Tunnel()
        await asyncio.sleep(1)
        assert tunnel.last_copy == 1
        return tunnel

    tunnel = simulate(test)
    tunnel.loop.close()
    assert tunnel.closings == 1


def test_select_waits_on_virtual_time_only_for_a_real_socket_that_leads_to_a_tunnel():
    async def test():
        for port, seconds in ((1, 0), (server.getsockname()[1], 0.01)):
            Tunnel(port)
            select.select([client], [], [], 0.01)
            assert time.monotonic() == seconds

    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        simulate(test)


@needs.socket_descriptors
@simulation
async def test_select_leaves_a_real_socket_blocking_in_spite_of_a_default_timeout(request):
    Tunnel()
    first, second = socket.socketpair()
    socket.setdefaulttimeout(5)
    request.addfinalizer(lambda: socket.setdefaulttimeout(None))
    with first, second:
        select.select([first], [], [], 0)
        assert os.get_blocking(first.fileno())
