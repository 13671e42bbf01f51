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
    column,
    format_labels,
    make_printer,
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


def _pod_certificate_status(obj: certificates_v1.PodCertificateRequest) -> str:
    states = [each.type for each in obj.status.conditions if each.type in ("Issued", "Denied", "Failed")]
    return states[-1] if states else "Pending"


def _make_queuing_formatter(attribute: str) -> Callable[[Any], Cell]:
    def format_cell(obj: Any) -> Cell:
        queuing = obj.spec.limited.limit_response.queuing if obj.spec.limited is not None else None
        found: int | None = getattr(queuing, attribute, None)
        return NONE if found is None else found

    return format_cell


def _format_concurrency_shares(obj: Any) -> Cell:
    shares: int | None = getattr(obj.spec.limited, "nominal_concurrency_shares", None)
    return NONE if shares is None else shares


def _format_availability(obj: APIService) -> str:
    for condition in obj.status.conditions:
        if condition.type == "Available":
            detailed = condition.status != "True" and condition.reason
            return f"{condition.status} ({condition.reason})" if detailed else condition.status
    return "Unknown"


def _served_versions(obj: Any) -> str:
    served = (version for version in obj.spec.versions if version.served)
    return ",".join(sorted(f"{each.name}(storage)" if each.storage else each.name for each in served))


_BINDING: Final = make_printer(
    NAME,
    column(
        "Role",
        "Kind and name of the role that is granted.",
        lambda obj: f"{obj.role_ref.kind}/{obj.role_ref.name}",
    ),
    AGE,
    column("Users", "Users that have the role.", _make_subjects_formatter("User"), wide=True),
    column("Groups", "Groups that have the role.", _make_subjects_formatter("Group"), wide=True),
    column(
        "ServiceAccounts",
        "Service accounts that have the role.",
        _make_subjects_formatter("ServiceAccount"),
        wide=True,
    ),
)
_WEBHOOKS: Final = printer_with_name_and_age(
    column("Webhooks", "Number of webhooks.", lambda obj: len(obj.webhooks), "integer")
)
_PARAM_KIND: Final = column(
    "ParamKind",
    "The kind of the objects that parameterize the policy.",
    lambda obj: UNSET if (kind := obj.spec.param_kind) is None else f"{kind.api_version}/{kind.kind}",
)
_POLICY_BINDING: Final = printer_with_name_and_age(
    column("PolicyName", "The policy that is bound.", "spec.policy_name"),
    column("ParamRef", "The object with the parameters.", _format_param_ref),
)
_SIGNER: Final = ("SignerName", "Who is to sign.")


def _usage_column(resource: str) -> Column:
    """Returns a column with a resource's usage by a node, or by all containers of a pod."""

    def format_cell(obj: Any) -> str:
        parts = [obj] if obj.kind == "NodeMetrics" else obj.containers
        amounts: list[quantity.Quantity] = [part.usage[resource] for part in parts]
        return reduce(quantity.add, amounts)

    return column(resource, "", format_cell, format_="quantity")


_METRICS: Final = make_printer(
    column("Name", "Name of the resource", "metadata.name", format_="name"),
    _usage_column("cpu"),
    _usage_column("memory"),
    column("Window", "", "window", format_="duration"),
)

PRINTERS: Final[Printers] = {
    ("metrics.k8s.io", "NodeMetrics"): _METRICS,
    ("metrics.k8s.io", "PodMetrics"): _METRICS,
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"): _BINDING,
    ("rbac.authorization.k8s.io", "RoleBinding"): _BINDING,
    ("admissionregistration.k8s.io", "MutatingWebhookConfiguration"): _WEBHOOKS,
    ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration"): _WEBHOOKS,
    ("admissionregistration.k8s.io", "ValidatingAdmissionPolicy"): printer_with_name_and_age(
        column("Validations", "Number of rules.", lambda obj: len(obj.spec.validations), "integer"),
        _PARAM_KIND,
    ),
    ("admissionregistration.k8s.io", "MutatingAdmissionPolicy"): printer_with_name_and_age(
        column("Mutations", "Number of mutations.", lambda obj: len(obj.spec.mutations), "integer"),
        _PARAM_KIND,
    ),
    ("admissionregistration.k8s.io", "MutatingAdmissionPolicyBinding"): _POLICY_BINDING,
    ("admissionregistration.k8s.io", "ValidatingAdmissionPolicyBinding"): _POLICY_BINDING,
    ("certificates.k8s.io", "CertificateSigningRequest"): make_printer(
        NAME,
        AGE,
        column(*_SIGNER, lambda obj: obj.spec.signer_name or NONE),
        column("Requestor", "Who asked.", "spec.username"),
        column(
            "RequestedDuration",
            "How long the certificate shall be valid.",
            lambda obj: NONE if (seconds := obj.spec.expiration_seconds) is None else human_duration(seconds),
        ),
        column("Condition", "How far the request has come.", _csr_status),
    ),
    ("certificates.k8s.io", "ClusterTrustBundle"): make_printer(
        NAME, column("SignerName", "The signer that is trusted.", lambda obj: obj.spec.signer_name or NONE)
    ),
    ("certificates.k8s.io", "PodCertificateRequest"): make_printer(
        NAME,
        column("PodName", "The pod that the certificate is for.", "spec.pod_name"),
        column("ServiceAccountName", "The service account of the pod.", "spec.service_account_name"),
        column("NodeName", "The node of the pod.", "spec.node_name"),
        column(*_SIGNER, "spec.signer_name"),
        column("State", "Pending, Issued, Denied or Failed.", _pod_certificate_status),
        column(
            "UnverifiedUserAnnotations",
            "Values from the pod's author for the signer.",
            lambda obj: format_labels(obj.spec.unverified_user_annotations),
        ),
    ),
    ("flowcontrol.apiserver.k8s.io", "FlowSchema"): make_printer(
        NAME,
        column(
            "PriorityLevel", "The priority level of its requests.", "spec.priority_level_configuration.name"
        ),
        column("MatchingPrecedence", "Its place among the schemas that match.", "spec.matching_precedence"),
        column(
            "DistinguisherMethod",
            "The attribute that assigns requests to flows.",
            lambda obj: NONE if (method := obj.spec.distinguisher_method) is None else method.type,
        ),
        AGE,
        column(
            "MissingPL",
            "Whether the priority level does not exist.",
            lambda obj: next((each.status for each in obj.status.conditions if each.type == "Dangling"), "?"),
        ),
        order=lambda obj: (obj.spec.matching_precedence, obj.metadata.name),
    ),
    ("flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration"): printer_with_name_and_age(
        column("Type", "Limited or Exempt.", "spec.type"),
        column("NominalConcurrencyShares", "Its share of the server's seats.", _format_concurrency_shares),
        column("Queues", "Number of queues.", _make_queuing_formatter("queues")),
        column("HandSize", "Queues that a flow may use.", _make_queuing_formatter("hand_size")),
        column(
            "QueueLengthLimit",
            "Requests that may wait in one queue.",
            _make_queuing_formatter("queue_length_limit"),
        ),
    ),
    ("apiextensions.k8s.io", "CustomResourceDefinition"): make_printer(
        NAME,
        column("Scope", "Cluster or Namespaced.", "spec.scope"),
        column("Versions", "The versions that are served.", _served_versions),
        CREATED_AT,
        column("Group", "The API group of its objects.", "spec.group", wide=True),
        column("Kind", "The kind of its objects.", "spec.names.kind", wide=True),
        column(
            "ShortNames",
            "Other names of the resource.",
            lambda obj: ",".join(obj.spec.names.short_names),
            wide=True,
        ),
        column(
            "Established",
            "Whether its objects are served.",
            lambda obj: has_condition(obj.status.conditions, "Established"),
            "boolean",
            wide=True,
        ),
    ),
    ("apiregistration.k8s.io", "APIService"): printer_with_name_and_age(
        column(
            "Service",
            "The service that answers for the group version, or Local.",
            lambda obj: f"{service.namespace}/{service.name}" if (service := obj.spec.service) else "Local",
        ),
        column("Available", "Whether it answers.", _format_availability),
    ),
}
