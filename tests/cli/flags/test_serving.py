"""A component that runs alone shows its metrics, unless the usual port for them is in use."""

import socket
from contextlib import AsyncExitStack
from functools import partial
from types import SimpleNamespace

import pytest

from kube.base.clock import SystemClock
from kube.base.metrics import Metrics
from kube.cli.errors import CommandError
from kube.cli.flags.serving import _start_metrics_server
from kube.client.kubeconfig.connection import Connection


async def test_only_the_usual_port_may_be_in_use() -> None:
    system = SimpleNamespace(metrics=Metrics(), clock=SystemClock())
    with socket.create_server(("127.0.0.1", 0)) as busy:
        port = busy.getsockname()[1]
        async with AsyncExitStack() as stack:
            serve = partial(
                _start_metrics_server,
                system,
                None,
                Connection(server=""),
                stack,
                {},
                pair=None,
                usual_port=port,
            )
            await serve(host="127.0.0.1", port=None)
            with pytest.raises(CommandError, match="in use"):
                await serve(host="127.0.0.1", port=port)
            with pytest.raises(CommandError, match=r"192\.0\.2\.1"):  # an address that no machine has
                await serve(host="192.0.2.1", port=None)
