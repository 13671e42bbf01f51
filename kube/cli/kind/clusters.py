"""The clusters that ``kind`` has created. ``kube list`` and ``kube down`` know each by the name of its context."""

from typing import Final

from kube.cli.clusters import Facts, NamedCluster, running

PREFIX: Final = "kind-"


def named(name: str) -> NamedCluster:
    return NamedCluster(PREFIX + name)


def running_clusters() -> dict[str, Facts]:
    """By kind's name. Their facts also have ``nodeNames``, ``hostImages`` and ``imageDir``."""
    return {facts["name"].removeprefix(PREFIX): facts for facts in running() if "nodeNames" in facts}
