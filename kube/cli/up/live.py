"""The live status line of ``kube up``, which shows the state of the nodes, pods and store."""

import asyncio
from collections import Counter
from typing import Final

from rich.console import Console
from rich.live import Live
from rich.text import Text

from kube.api.helpers.nodes import is_node_ready
from kube.api.types.core_v1 import Node, Pod
from kube.cluster.cluster import Cluster

PERIOD: Final = 1.0


async def show_status_line(cluster: Cluster) -> None:
    """Redraws the status line once a second until cancelled."""
    with Live(Text(""), console=Console(), auto_refresh=False, transient=True) as live:
        while True:
            live.update(await build_status_line(cluster), refresh=True)
            await asyncio.sleep(PERIOD)


async def build_status_line(cluster: Cluster) -> Text:
    """Builds the status line. The counts come from the watch caches, so no objects are copied."""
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
        ("leader", _format_member_id(status.leader)),
    ):
        text.append(f"{name} ", style="dim")
        text.append(f"{value}  ", style="bold")
    return text


def _format_member_id(number: int) -> str:
    """Formats a store member's ID. The small IDs of in-process members become ``store-N``. etcd's 64-bit IDs
    are shown in hex, as etcd's tools do.
    """
    if not number:
        return "none"
    return f"store-{number}" if number < 1000 else f"{number:x}"
