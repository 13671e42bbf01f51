"""The content of the columns as plain values, which are equal for equal nodes and pods."""

from typing import Any

from kube.scheduler.cache.columns import NodeColumns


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
            for key, value in columns.labels.read_node_labels_from_arrays(row).items()
            if labels.get(key) != value
        },
        "host ports": columns.ports.port_counts_on_node(row),
        "images": columns.images.image_names_on_node(row),
        "pod groups": columns.groups.pod_counts_on_node(row),
        "affinity terms": columns.affinity.count_pods_per_term_set_on_node(row),
        "pods with volumes": set(columns.volumes.pods.get(row, ())),
    }


def describe_all(columns: NodeColumns) -> dict[str, Any]:
    """The values that belong to all rows together."""
    return {
        "count": columns.count,
        "unschedulable nodes": columns.unschedulable_count,
        "no taints": columns.taints.is_empty,
        "host ports": columns.ports.total_count_by_host_port(),
    }
