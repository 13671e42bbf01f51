"""Printers for role bindings, certificates, admission, flow control and API aggregation."""

from collections.abc import Callable
from functools import reduce
from typing import Any, Final

from kube.api.printers.columns import (
    AGE,
    CREATED_AT,
    NAME,
    NONE,
    UNSET,
    Cell,
    Column,
    Printers,
    build_column,
    format_labels,
    make_table_printer,
    printer_with_name_and_age,
)
from kube.api.printers.duration import human_duration
from kube.api.types import certificates_v1
from kube.api.types.apiregistration_v1 import APIService
from kube.apimachinery import quantity
from kube.apimachinery.labels import format_label_selector
from kube.apimachinery.meta.accessor import has_condition


def _make_subjects_formatter(kind: str) -> Callable[[Any], str]:
    """Returns a function that lists a binding's subjects of this kind. Service accounts include their namespace."""

    def format_cell(obj: Any) -> str:
        return ", ".join(
            f"{each.namespace}/{each.name}" if kind == "ServiceAccount" and each.namespace else each.name
            for each in obj.subjects
            if each.kind == kind
        )

    return format_cell


def _format_param_ref(obj: Any) -> str:
    reference = obj.spec.param_ref
    if reference is not None and reference.name:
        return f"{reference.namespace or '*'}/{reference.name}"
    if reference is not None and reference.selector is not None:
        return format_label_selector(reference.selector)
    return UNSET


def _csr_status(obj: certificates_v1.CertificateSigningRequest) -> str:
    types = {condition.type for condition in obj.status.conditions}
    state = "Denied" if "Denied" in types else "Approved" if "Approved" in types else "Pending"
    if "Failed" in types:
        state += ",Failed"
    return f"{state},Issued" if obj.status.certificate else state


def _format_pod_certificate_status(obj: certificates_v1.PodCertificateRequest) -> str:
    states = [each.type for each in obj.status.conditions if each.type in ("Issued", "Denied", "Failed")]
    return states[-1] if states else "Pending"


def _make_queuing_field_formatter(attribute: str) -> Callable[[Any], Cell]:
    def format_queuing_cell(obj: Any) -> Cell:
        queuing = obj.spec.limited.limit_response.queuing if obj.spec.limited is not None else None
        found: int | None = getattr(queuing, attribute, None)
        return NONE if found is None else found

    return format_queuing_cell


def _format_concurrency_shares(obj: Any) -> Cell:
    shares: int | None = getattr(obj.spec.limited, "nominal_concurrency_shares", None)
    return NONE if shares is None else shares


def _format_availability(obj: APIService) -> str:
    for condition in obj.status.conditions:
        if condition.type == "Available":
            detailed = condition.status != "True" and condition.reason
            return f"{condition.status} ({condition.reason})" if detailed else condition.status
    return "Unknown"


def _format_served_versions(obj: Any) -> str:
    served = (version for version in obj.spec.versions if version.served)
    return ",".join(sorted(f"{each.name}(storage)" if each.storage else each.name for each in served))


_BINDING: Final = make_table_printer(
    NAME,
    build_column(
        "Role",
        "Kind and name of the role that is granted.",
        lambda obj: f"{obj.role_ref.kind}/{obj.role_ref.name}",
    ),
    AGE,
    build_column("Users", "Users that have the role.", _make_subjects_formatter("User"), wide=True),
    build_column("Groups", "Groups that have the role.", _make_subjects_formatter("Group"), wide=True),
    build_column(
        "ServiceAccounts",
        "Service accounts that have the role.",
        _make_subjects_formatter("ServiceAccount"),
        wide=True,
    ),
)
_WEBHOOKS: Final = printer_with_name_and_age(
    build_column("Webhooks", "Number of webhooks.", lambda obj: len(obj.webhooks), "integer")
)
_PARAM_KIND: Final = build_column(
    "ParamKind",
    "The kind of the objects that parameterize the policy.",
    lambda obj: UNSET if (kind := obj.spec.param_kind) is None else f"{kind.api_version}/{kind.kind}",
)
_POLICY_BINDING: Final = printer_with_name_and_age(
    build_column("PolicyName", "The policy that is bound.", "spec.policy_name"),
    build_column("ParamRef", "The object with the parameters.", _format_param_ref),
)
_SIGNER: Final = ("SignerName", "Who is to sign.")


def _build_resource_usage_column(resource: str) -> Column:
    """Returns a column with a resource's usage by a node, or by all containers of a pod."""

    def format_usage_cell(obj: Any) -> str:
        parts = [obj] if obj.kind == "NodeMetrics" else obj.containers
        amounts: list[quantity.Quantity] = [part.usage[resource] for part in parts]
        return reduce(quantity.add, amounts)

    return build_column(resource, "", format_usage_cell, format_="quantity")


_METRICS: Final = make_table_printer(
    build_column("Name", "Name of the resource", "metadata.name", format_="name"),
    _build_resource_usage_column("cpu"),
    _build_resource_usage_column("memory"),
    build_column("Window", "", "window", format_="duration"),
)

PRINTERS: Final[Printers] = {
    ("metrics.k8s.io", "NodeMetrics"): _METRICS,
    ("metrics.k8s.io", "PodMetrics"): _METRICS,
    ("external.metrics.k8s.io", "ExternalMetricValue"): make_table_printer(
        build_column("Name", "The name of the metric.", "metric_name"),
        build_column("Labels", "The labels of the series.", lambda obj: format_labels(obj.metric_labels)),
        build_column("Value", "The current value.", "value", format_="quantity"),
    ),
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"): _BINDING,
    ("rbac.authorization.k8s.io", "RoleBinding"): _BINDING,
    ("admissionregistration.k8s.io", "MutatingWebhookConfiguration"): _WEBHOOKS,
    ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration"): _WEBHOOKS,
    ("admissionregistration.k8s.io", "ValidatingAdmissionPolicy"): printer_with_name_and_age(
        build_column("Validations", "Number of rules.", lambda obj: len(obj.spec.validations), "integer"),
        _PARAM_KIND,
    ),
    ("admissionregistration.k8s.io", "MutatingAdmissionPolicy"): printer_with_name_and_age(
        build_column("Mutations", "Number of mutations.", lambda obj: len(obj.spec.mutations), "integer"),
        _PARAM_KIND,
    ),
    ("admissionregistration.k8s.io", "MutatingAdmissionPolicyBinding"): _POLICY_BINDING,
    ("admissionregistration.k8s.io", "ValidatingAdmissionPolicyBinding"): _POLICY_BINDING,
    ("certificates.k8s.io", "CertificateSigningRequest"): make_table_printer(
        NAME,
        AGE,
        build_column(*_SIGNER, lambda obj: obj.spec.signer_name or NONE),
        build_column("Requestor", "Who asked.", "spec.username"),
        build_column(
            "RequestedDuration",
            "How long the certificate shall be valid.",
            lambda obj: NONE if (seconds := obj.spec.expiration_seconds) is None else human_duration(seconds),
        ),
        build_column("Condition", "How far the request has come.", _csr_status),
    ),
    ("certificates.k8s.io", "ClusterTrustBundle"): make_table_printer(
        NAME,
        build_column("SignerName", "The signer that is trusted.", lambda obj: obj.spec.signer_name or NONE),
    ),
    ("certificates.k8s.io", "PodCertificateRequest"): make_table_printer(
        NAME,
        build_column("PodName", "The pod that the certificate is for.", "spec.pod_name"),
        build_column("ServiceAccountName", "The service account of the pod.", "spec.service_account_name"),
        build_column("NodeName", "The node of the pod.", "spec.node_name"),
        build_column(*_SIGNER, "spec.signer_name"),
        build_column("State", "Pending, Issued, Denied or Failed.", _format_pod_certificate_status),
        build_column(
            "UnverifiedUserAnnotations",
            "Values from the pod's author for the signer.",
            lambda obj: format_labels(obj.spec.unverified_user_annotations),
        ),
    ),
    ("flowcontrol.apiserver.k8s.io", "FlowSchema"): make_table_printer(
        NAME,
        build_column(
            "PriorityLevel", "The priority level of its requests.", "spec.priority_level_configuration.name"
        ),
        build_column(
            "MatchingPrecedence", "Its place among the schemas that match.", "spec.matching_precedence"
        ),
        build_column(
            "DistinguisherMethod",
            "The attribute that assigns requests to flows.",
            lambda obj: NONE if (method := obj.spec.distinguisher_method) is None else method.type,
        ),
        AGE,
        build_column(
            "MissingPL",
            "Whether the priority level does not exist.",
            lambda obj: next((each.status for each in obj.status.conditions if each.type == "Dangling"), "?"),
        ),
        order=lambda obj: (obj.spec.matching_precedence, obj.metadata.name),
    ),
    ("flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration"): printer_with_name_and_age(
        build_column("Type", "Limited or Exempt.", "spec.type"),
        build_column(
            "NominalConcurrencyShares", "Its share of the server's seats.", _format_concurrency_shares
        ),
        build_column("Queues", "Number of queues.", _make_queuing_field_formatter("queues")),
        build_column("HandSize", "Queues that a flow may use.", _make_queuing_field_formatter("hand_size")),
        build_column(
            "QueueLengthLimit",
            "Requests that may wait in one queue.",
            _make_queuing_field_formatter("queue_length_limit"),
        ),
    ),
    ("apiextensions.k8s.io", "CustomResourceDefinition"): make_table_printer(
        NAME,
        build_column("Scope", "Cluster or Namespaced.", "spec.scope"),
        build_column("Versions", "The versions that are served.", _format_served_versions),
        CREATED_AT,
        build_column("Group", "The API group of its objects.", "spec.group", wide=True),
        build_column("Kind", "The kind of its objects.", "spec.names.kind", wide=True),
        build_column(
            "ShortNames",
            "Other names of the resource.",
            lambda obj: ",".join(obj.spec.names.short_names),
            wide=True,
        ),
        build_column(
            "Established",
            "Whether its objects are served.",
            lambda obj: has_condition(obj.status.conditions, "Established"),
            "boolean",
            wide=True,
        ),
    ),
    ("apiregistration.k8s.io", "APIService"): printer_with_name_and_age(
        build_column(
            "Service",
            "The service that answers for the group version, or Local.",
            lambda obj: f"{service.namespace}/{service.name}" if (service := obj.spec.service) else "Local",
        ),
        build_column("Available", "Whether it answers.", _format_availability),
    ),
}
