"""The clusters that ``kind`` has created. ``kube list`` and ``kube down`` identify them by their context name."""

from pathlib import Path
from typing import Final

import msgspec

from kube.base.private_files import write_owner_only_file
from kube.cluster.names import FOLDER, Facts, NamedCluster, list_running_clusters
lazy from kube.cluster.data_directory import delete_data_directory

PREFIX: Final = "kind-"
AUDIT_LOG: Final = "audit.log"
"""The file in a cluster's directory for an audit log that kind would keep inside the node."""
_RECORD: Final = "kind.json"


class ClusterRecord(msgspec.Struct, frozen=True, kw_only=True):
    """What starts a cluster again. The cluster exists from its first start until its record is removed."""

    options: str
    """The JSON of ``kube.cli.kind.settings.Options``."""
    source: str
    """The name of kind's configuration file."""
    config: bytes
    directory: str
    """The working directory, to which the paths in the configuration and in the rules are relative."""
    kubeconfig: str
    """The value of ``--kubeconfig``."""
    port: int = 0
    node_names: tuple[str, ...] = ()


def get_named_cluster(name: str) -> NamedCluster:
    return NamedCluster(PREFIX + name)


def list_running_kind_clusters() -> dict[str, Facts]:
    """Returns information about each running ``kube kind`` cluster, keyed by cluster name. The information
    includes ``nodeNames``, ``hostImages`` and ``imageDir``.
    """
    return {
        facts["name"].removeprefix(PREFIX): facts for facts in list_running_clusters() if "nodeNames" in facts
    }


def get_data_dir(name: str) -> Path:
    return get_named_cluster(name).directory / "data"


def get_record_path(name: str) -> Path:
    return get_named_cluster(name).directory / _RECORD


def write_record(path: Path, record: ClusterRecord) -> None:
    write_owner_only_file(path, msgspec.json.encode(record))


def read_record(path: Path) -> ClusterRecord:
    return msgspec.json.decode(path.read_bytes(), type=ClusterRecord)


def list_node_names() -> dict[str, list[str]]:
    """Returns the nodes of all clusters, running or stopped, by the cluster's name."""
    paths = sorted(FOLDER.expanduser().glob(f"{PREFIX}*/{_RECORD}"))
    stored = {each.parent.name.removeprefix(PREFIX): list(read_record(each).node_names) for each in paths}
    # A cluster of an earlier release has no record.
    return stored | {name: facts["nodeNames"] for name, facts in list_running_kind_clusters().items()}


def delete_data(name: str) -> None:
    """Raises DataDirectoryError or OSError."""
    if (get_data_dir(name) / "store.json").exists():
        delete_data_directory(get_data_dir(name))
