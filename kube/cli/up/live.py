"""The live line of ``kube up``: the state of nodes, pods and store."""

import asyncio
from collections import Counter
from typing import Final

from rich.console import Console
from rich.live import Live
from rich.text import Text

from kube.actors.cluster.cluster import Cluster
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.core_v1 import Node, Pod

PERIOD: Final = 1.0


async def follow(cluster: Cluster) -> None:
    """Redraw the line once a second until this is cancelled."""
    with Live(Text(""), console=Console(), auto_refresh=False, transient=True) as live:
        while True:
            live.update(await line(cluster), refresh=True)
            await asyncio.sleep(PERIOD)


async def line(cluster: Cluster) -> Text:
    """The counts come from the watch caches, which copy nothing."""
    nodes = (await cluster.reader.list(Node, resource_version="0")).items
    pods = (await cluster.reader.list(Pod, resource_version="0")).items
    status = await cluster.store.status()
    phases = Counter(pod.status.phase for pod in pods)
    completed = phases["Succeeded"]
    text = Text()
    for name, value in (
        ("nodes", f"{sum(map(is_node_ready, nodes))}/{len(nodes)} ready"),
        ("pods", f"{phases['Running']}/{len(pods) - completed} running"),
        ("completed", str(completed)),
        ("revision", str(status.revision)),
        ("leader", _member(status.leader)),
    ):
        text.append(f"{name} ", style="dim")
        text.append(f"{value}  ", style="bold")
    return text


def _member(number: int) -> str:
    """Members in this process have small numbers. etcd's tools write the 64-bit ids of its members in hexadecimal."""
    if not number:
        return "none"
    return f"store-{number}" if number < 1000 else f"{number:x}"
