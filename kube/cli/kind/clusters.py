"""The clusters that ``kind`` has created. ``kube list`` and ``kube down`` identify them by their context name."""

from typing import Final

from kube.cluster.names import Facts, NamedCluster, list_running_clusters

PREFIX: Final = "kind-"
AUDIT_LOG: Final = "audit.log"
"""The file in a cluster's directory for an audit log that kind would keep inside the node."""


def get_named_cluster(name: str) -> NamedCluster:
    return NamedCluster(PREFIX + name)


def list_running_kind_clusters() -> dict[str, Facts]:
    """Returns information about each running ``kube kind`` cluster, keyed by cluster name. The information
    includes ``nodeNames``, ``hostImages`` and ``imageDir``.
    """
    return {
        facts["name"].removeprefix(PREFIX): facts for facts in list_running_clusters() if "nodeNames" in facts
    }
