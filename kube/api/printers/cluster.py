"""Printers for nodes, namespaces, configuration, events, quotas, leases and runtime classes."""

from typing import Any, Final

from kube.api.helpers.nodes import get_node_addresses_of_type, get_node_roles
from kube.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    UNKNOWN,
    Cell,
    Printers,
    build_column,
    build_time_column,
    format_time_since,
    make_optional_field_formatter,
    make_table_printer,
    printer_with_name_and_age,
)
from kube.api.types import core_v1 as v1
from kube.api.types.resource_v1 import ResourceClaim
from kube.apimachinery.meta.accessor import find_condition


def _format_node_status(obj: v1.Node) -> str:
    ready = find_condition(obj.status.conditions, "Ready")
    status = "Unknown" if ready is None else "Ready" if ready.status == "True" else "NotReady"
    return f"{status},SchedulingDisabled" if obj.spec.unschedulable else status


def _format_kernel_version(obj: v1.Node) -> str:
    info = obj.status.node_info
    architecture = f" ({info.architecture})" if info.architecture else ""
    return (info.kernel_version or UNKNOWN) + architecture


def _format_event_first_seen(obj: v1.Event, now: float) -> str:
    return format_time_since(obj.first_timestamp or obj.event_time, now)


def _format_event_last_seen(obj: v1.Event, now: float) -> str:
    if obj.series is not None:
        return format_time_since(obj.series.last_observed_time, now)
    return (
        format_time_since(obj.last_timestamp, now)
        if obj.last_timestamp
        else _format_event_first_seen(obj, now)
    )


def _format_involved_object(obj: v1.Event) -> str:
    kind, name = obj.involved_object.kind.lower(), obj.involved_object.name
    return f"{kind}/{name}" if name else kind


def _format_event_source(obj: v1.Event) -> str:
    source = [obj.source.component or obj.reporting_component, obj.source.host or obj.reporting_instance]
    return ", ".join(source) if source[1] else source[0]


def _make_health_formatter(attribute: str, unknown: str = "") -> Any:

    def format_cell(obj: v1.ComponentStatus) -> Cell:
        found = next((each for each in obj.conditions if each.type == "Healthy"), None)
        if found is None:
            return unknown
        if attribute == "status":
            return "Healthy" if found.status == "True" else "Unhealthy"
        text: str = getattr(found, attribute)
        return text

    return format_cell


def _format_quota_usage(obj: v1.ResourceQuota, *, limits: bool) -> str:
    used, hard = obj.status.used, obj.status.hard
    names = sorted(name for name in hard if name.startswith("limits.") == limits)
    return ", ".join(f"{name}: {used.get(name, '0')}/{hard[name]}" for name in names)


def _resource_claim_state(obj: ResourceClaim) -> str:
    states = ["deleted"] if obj.metadata.deletion_timestamp else []
    if obj.status.allocation is not None:
        states += ["allocated", "reserved"] if obj.status.reserved_for else ["allocated"]
    return ",".join(states) or "pending"


PRINTERS: Final[Printers] = {
    ("", "Node"): make_table_printer(
        NAME,
        build_column("Status", "Whether the node is ready, and closed to new pods.", _format_node_status),
        build_column(
            "Roles",
            "What the node's labels say it is for.",
            lambda obj: ",".join(get_node_roles(obj)) or NONE,
        ),
        AGE,
        build_column("Version", "Version of the node's kubelet.", "status.node_info.kubelet_version"),
        build_column(
            "Internal-IP",
            "First address inside the cluster.",
            lambda obj: next(iter(get_node_addresses_of_type(obj, "InternalIP")), NONE),
            wide=True,
        ),
        build_column(
            "External-IP",
            "First address reachable from outside.",
            lambda obj: next(iter(get_node_addresses_of_type(obj, "ExternalIP")), NONE),
            wide=True,
        ),
        build_column(
            "OS-Image",
            "Name of the operating system.",
            lambda obj: obj.status.node_info.os_image or UNKNOWN,
            wide=True,
        ),
        build_column(
            "Kernel-Version",
            "Version of the kernel, and the architecture.",
            _format_kernel_version,
            wide=True,
        ),
        build_column(
            "Container-Runtime",
            "Name and version of the container runtime.",
            lambda obj: obj.status.node_info.container_runtime_version or UNKNOWN,
            wide=True,
        ),
    ),
    ("", "Namespace"): printer_with_name_and_age(
        build_column("Status", "Active, or Terminating while its content is deleted.", "status.phase")
    ),
    ("", "ConfigMap"): printer_with_name_and_age(
        build_column("Data", "Number of entries.", lambda obj: len(obj.data) + len(obj.binary_data))
    ),
    ("", "Secret"): printer_with_name_and_age(
        build_column("Type", "What the secret is for.", "type"),
        build_column("Data", "Number of entries.", lambda obj: len(obj.data)),
    ),
    ("", "Event"): make_table_printer(
        build_time_column("Last Seen", "Time since the event was last seen.", _format_event_last_seen),
        build_column("Type", "Normal or Warning.", "type"),
        build_column("Reason", "Why it happened, in one word.", "reason"),
        build_column("Object", "What it happened to.", _format_involved_object),
        build_column(
            "Subobject", "The part of the object, as a field path.", "involved_object.field_path", wide=True
        ),
        build_column("Source", "Who reports it, and from where.", _format_event_source, wide=True),
        build_column("Message", "What happened.", lambda obj: obj.message.strip()),
        build_time_column(
            "First Seen", "Time since the event was first seen.", _format_event_first_seen, wide=True
        ),
        build_column(
            "Count",
            "How often it was seen.",
            lambda obj: obj.count or 1 if obj.series is None else obj.series.count,
            wide=True,
        ),
        build_column("Name", "Name of the event.", "metadata.name", format_="name", wide=True),
    ),
    ("", "ComponentStatus"): make_table_printer(
        NAME,
        build_column("Status", "Healthy or not.", _make_health_formatter("status", "Unknown")),
        build_column("Message", "What the component answers.", _make_health_formatter("message")),
        build_column("Error", "What is wrong.", _make_health_formatter("error")),
    ),
    ("", "ResourceQuota"): printer_with_name_and_age(
        build_column(
            "Request",
            "Use and limit of what pods request and of object counts.",
            lambda obj: _format_quota_usage(obj, limits=False),
        ),
        build_column(
            "Limit", "Use and limit of pods' limits.", lambda obj: _format_quota_usage(obj, limits=True)
        ),
    ),
    ("coordination.k8s.io", "Lease"): printer_with_name_and_age(
        build_column(
            "Holder", "Who holds the lease.", make_optional_field_formatter("spec.holder_identity", "")
        )
    ),
    ("node.k8s.io", "RuntimeClass"): printer_with_name_and_age(
        build_column("Handler", "The runtime's configuration.", "handler")
    ),
    ("scheduling.k8s.io", "PriorityClass"): make_table_printer(
        NAME,
        build_column("Value", "The priority that pods of the class get.", "value", "integer"),
        build_column(
            "Global-Default", "Whether pods without a class get this one.", "global_default", "boolean"
        ),
        AGE,
        build_column(
            "PreemptionPolicy",
            "Whether its pods may evict others.",
            make_optional_field_formatter("preemption_policy", ""),
        ),
    ),
    ("resource.k8s.io", "ResourceClaim"): printer_with_name_and_age(
        build_column("State", "Pending, allocated, reserved or deleted.", _resource_claim_state)
    ),
    ("resource.k8s.io", "ResourceSlice"): printer_with_name_and_age(
        build_column(
            "Node", "The node that has the devices.", make_optional_field_formatter("spec.node_name", "")
        ),
        build_column("Driver", "The driver that manages them.", "spec.driver"),
        build_column("Pool", "The pool that they belong to.", "spec.pool.name"),
    ),
    ("resource.k8s.io", "DeviceTaintRule"): printer_with_name_and_age(
        build_column("Key", "Key of the taint.", "spec.taint.key"),
        build_column("Value", "Value of the taint.", "spec.taint.value"),
        build_column("Effect", "What the taint does to pods that do not tolerate it.", "spec.taint.effect"),
        build_time_column(
            "TimeAdded",
            "Time since the devices were tainted.",
            lambda obj, now: format_time_since(added, now) if (added := obj.spec.taint.time_added) else "",
        ),
    ),
}
