"""The content of the columns as plain values, which are equal for equal nodes and pods."""

from typing import Any

from kube.scheduler.cache.columns import NodeColumns
from kube.scheduler.cache.pod_groups import _group_key


def describe_row(columns: NodeColumns, row: int) -> dict[str, Any]:
    """A free row has a description, too."""
    node = columns.nodes[row]
    amounts = {
        name: columns.resources.allocatable_and_requested_views(name) for name in columns.resources.names()
    }
    labels = columns.labels.labels_on_node(row)

    return {
        "resource version": node.metadata.resource_version if node is not None else "",
        "valid": columns.valid.item(row),
        "allocatable": {name: n for name, (allocatable, _) in amounts.items() if (n := allocatable[row])},
        "allowed pods": columns.allowed_pods.item(row),
        "requested": {name: n for name, (_, requested) in amounts.items() if (n := requested[row])},
        "processor for scores": columns.non_zero_cpu.item(row),
        "memory for scores": columns.non_zero_memory.item(row),
        "pod count": columns.pod_count.item(row),
        "pods": {uid: pod.metadata.resource_version for uid, pod in columns.pods[row].items()},
        "unschedulable": columns.unschedulable.item(row),
        "taints": [
            (
                taint.key,
                taint.value,
                taint.effect,
            )  # nodes share a set even if they got its taints at different times
            for taint in columns.taints.sets[columns.taints.column.item(row)]
        ],
        "labels": labels,
        "miscoded labels": {
            key: value
            for key, value in read_node_labels_from_arrays(columns.labels, row).items()
            if labels.get(key) != value
        },
        "host ports": port_counts_on_node(columns.ports, row),
        "images": image_names_on_node(columns.images, row),
        "pod groups": pod_counts_on_node(columns.groups, row),
        "affinity terms": count_pods_per_term_set_on_node(columns.affinity, row),
        "pods with volumes": set(columns.volumes.pods.get(row, ())),
    }


def describe_all(columns: NodeColumns) -> dict[str, Any]:
    """The values that belong to all rows together."""
    return {
        "count": columns.count,
        "unschedulable nodes": columns.unschedulable_count,
        "no taints": columns.taints.is_empty,
        "host ports": dict(columns.ports._totals),
    }


def count_pods_per_term_set_on_node(affinity: Any, row: int) -> dict[Any, int]:
    """Counts the pods on the node at index ``row``, grouped by their affinity terms. This scans all terms."""
    return {key: rows[row] for key, rows in affinity._rows.items() if row in rows}


def image_names_on_node(images: Any, row: int) -> set[str]:
    """Returns the names of the images on the node at index ``row``. This scans all images of all nodes."""
    return {name for name, state in images._states.items() if row in state.rows}


def read_node_labels_from_arrays(labels: Any, row: int) -> dict[str, str | None]:
    """Returns the labels of the node at index ``row``, read from the NumPy arrays. Used to check that the
    arrays agree with ``labels_on_node``.
    """
    return {key: column.values[column.codes.item(row)] for key, column in labels._columns.items()}


def pod_counts_on_node(groups: Any, row: int) -> dict[Any, int]:
    """Counts the pods on the node at index ``row``, grouped by namespace, labels and deletion state. This
    scans all groups.
    """
    return {
        (group.pod.metadata.namespace, _group_key(group.pod)): group.rows[row]
        for group in groups
        if row in group.rows
    }


def port_counts_on_node(ports: Any, row: int) -> dict[Any, int]:
    """Returns the number of pods that use each host port on the node at index ``row``."""
    return {port: count for port, column in ports._columns.items() if (count := column.item(row))}
