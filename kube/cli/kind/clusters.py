"""The clusters that ``kind`` has created. ``kube list`` and ``kube down`` identify them by their context name."""

from typing import Final

from kube.cli.clusters import Facts, NamedCluster, running

PREFIX: Final = "kind-"


def named(name: str) -> NamedCluster:
    return NamedCluster(PREFIX + name)


def running_clusters() -> dict[str, Facts]:
    """Returns the running clusters by kind name. Their info also includes ``nodeNames``, ``hostImages`` and
    ``imageDir``.
    """
    return {facts["name"].removeprefix(PREFIX): facts for facts in running() if "nodeNames" in facts}
