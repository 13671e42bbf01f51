"""Validates pod specs, including those in the templates of workloads.

Source of the semantics: pkg/apis/core/validation; the API page "Pod".
"""

from collections.abc import Sequence
from typing import Any, Final

from kube.api.types import core_v1 as v1
from kube.api.validation.checks import MAX_INT32, make_legacy_ip_validator
from kube.api.validation.containers import (
    PodValidationContext,
    validate_containers,
    validate_ephemeral_containers,
    validate_init_containers,
)
from kube.api.validation.pod_annotations import validate_pod_annotations
from kube.api.validation.resources import validate_container_resources, validate_pod_level_resources
from kube.api.validation.scheduling import (
    validate_affinity,
    validate_scheduling_gates,
    validate_tolerations,
    validate_topology_spread_constraints,
)
from kube.api.validation.security_context import (
    validate_annotations_match_fields,
    validate_pod_security_context,
)
from kube.api.validation.volumes import validate_volumes
from kube.api.validation.windows import validate_host_process, validate_os
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_annotations, validate_labels
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import ObjectMeta

_RESTART_POLICIES: Final = ("Always", "OnFailure", "Never")
_DNS_POLICIES: Final = ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")
_PREEMPTION_POLICIES: Final = ("PreemptLowerPriority", "Never")
_NAMESERVERS_MAX: Final = 3
_SEARCHES_MAX: Final = 32
_SEARCH_CHARACTERS_MAX: Final = 2048
_HOSTNAME_MAX: Final = 64
_RESPONDERS_MAX: Final = 10
_RESPONDER_PRIORITY_MAX: Final = 100_000
_RESERVED_RESPONDER_PRIORITIES: Final = range(1000)


def validate_pod_template_spec(template: v1.PodTemplateSpec, field: Field) -> None:
    metadata, spec = template.metadata, template.spec
    validate_labels(metadata.labels, field.child("labels"))
    if metadata.annotations:
        at = field.child("annotations")
        validate_annotations(metadata.annotations, at)
        validate_pod_annotations(metadata.annotations, spec, at)
    at = field.child("spec")
    validate_pod_spec(spec, None, at)
    validate_annotations_match_fields(metadata.annotations, spec, at)
    if spec.ephemeral_containers:
        at.child("ephemeralContainers").forbidden("ephemeral containers not allowed in pod template")


def validate_pod_spec(spec: v1.PodSpec, meta: ObjectMeta | None, field: Field) -> None:
    """Validates a pod spec. ``meta`` is the pod's metadata. For a pod template it is None, and the checks
    that only apply to pods are skipped.
    """
    if spec.termination_grace_period_seconds is None:
        field.child("terminationGracePeriodSeconds").required()
    pod = PodValidationContext.from_spec(spec, validate_volumes(spec.volumes, meta, field.child("volumes")))
    if spec.resource_claims:
        _validate_resource_claims(spec.resource_claims, field.child("resourceClaims"))
    validate_containers(spec.containers, pod, field.child("containers"))
    if spec.init_containers:
        validate_init_containers(spec.init_containers, spec.containers, pod, field.child("initContainers"))
    if spec.ephemeral_containers:
        at = field.child("ephemeralContainers")
        validate_ephemeral_containers(spec.ephemeral_containers, spec, pod, at)
    if spec.resources is not None:
        validate_pod_level_resources(spec, pod.claim_names, field.child("resources"))
    if spec.host_network:
        _validate_host_network_ports(spec, meta is not None, field.child("containers"))
    if spec.restart_policy not in _RESTART_POLICIES:
        field.child("restartPolicy").require_one_of(spec.restart_policy, _RESTART_POLICIES)
    if spec.dns_policy not in _DNS_POLICIES:
        field.child("dnsPolicy").require_one_of(spec.dns_policy, _DNS_POLICIES)
    if spec.node_selector:
        validate_labels(spec.node_selector, field.child("nodeSelector"))
    if spec.security_context is not None:
        validate_pod_security_context(spec.security_context, spec, field.child("securityContext"))
    _validate_placement(spec, field)
    _validate_names_and_deadline(spec, field)
    _validate_remaining_fields(spec, field)


def _validate_placement(spec: v1.PodSpec, field: Field) -> None:
    if spec.affinity is not None:
        validate_affinity(spec.affinity, field.child("affinity"))
    if spec.dns_config is not None or spec.dns_policy == "None":
        _validate_dns_config(spec.dns_config, spec.dns_policy, field.child("dnsConfig"))
    if spec.readiness_gates:
        _validate_readiness_gates(spec.readiness_gates, field.child("readinessGates"))
    if spec.scheduling_group is not None:
        at, name = field.child("schedulingGroup", "podGroupName"), spec.scheduling_group.pod_group_name
        if name is None:
            at.report_invalid(name, "must specify one of: `podGroupName`")
        else:
            at.check(name, names.check_dns1123_subdomain)
    if spec.scheduling_gates:
        validate_scheduling_gates(spec.scheduling_gates, field.child("schedulingGates"))
    if spec.topology_spread_constraints:
        at = field.child("topologySpreadConstraints")
        validate_topology_spread_constraints(spec.topology_spread_constraints, at)
    if spec.os is None or spec.os.name == "windows":
        validate_host_process(spec, field)
    if spec.host_users is False:
        shared = {"hostNetwork": spec.host_network, "HostPID": spec.host_pid, "HostIPC": spec.host_ipc}
        for name, given in shared.items():
            if given and not (name == "hostNetwork" and "UserNamespacesHostNetworkSupport" in field.features):
                field.child(name).forbidden("when `hostUsers` is false")
        if "1.34" in field.features:
            _forbid_volume_devices(spec, field)


def _forbid_volume_devices(spec: v1.PodSpec, field: Field) -> None:
    groups: dict[str, Sequence[v1.Container | v1.EphemeralContainer]] = {
        "initContainers": spec.init_containers,
        "containers": spec.containers,
        "ephemeralContainers": spec.ephemeral_containers,
    }
    for name, containers in groups.items():
        for i, container in enumerate(containers):
            if container.volume_devices:
                field.child(name).index(i).child("volumeDevices").forbidden("when `hostUsers` is false")


def _validate_names_and_deadline(spec: v1.PodSpec, field: Field) -> None:
    if spec.service_account_name:
        field.child("serviceAccountName").check(spec.service_account_name, names.name_is_dns_subdomain)
    if spec.node_name:
        field.child("nodeName").check(spec.node_name, names.name_is_dns_subdomain)
    seconds = spec.active_deadline_seconds
    if seconds is not None and not 1 <= seconds <= MAX_INT32:
        field.child("activeDeadlineSeconds").report_invalid(seconds, names.range_error(1, MAX_INT32))
    if spec.hostname and (complaints := names.check_dns1123_label(spec.hostname)):
        field.child("hostname").report_invalid(spec.hostname, *complaints)
    if spec.subdomain and (complaints := names.check_dns1123_label(spec.subdomain)):
        field.child("subdomain").report_invalid(spec.subdomain, *complaints)
    if spec.hostname_override is not None:
        _validate_hostname_override(spec, spec.hostname_override, field)


def _validate_remaining_fields(spec: v1.PodSpec, field: Field) -> None:
    if spec.tolerations:
        validate_tolerations(spec.tolerations, field.child("tolerations"))
    if spec.host_aliases:
        _validate_host_aliases(spec.host_aliases, field.child("hostAliases"))
    if spec.priority_class_name:
        field.child("priorityClassName").check(spec.priority_class_name, names.name_is_dns_subdomain)
    if spec.runtime_class_name is not None:
        field.child("runtimeClassName").check(spec.runtime_class_name, names.name_is_dns_subdomain)
    if spec.preemption_policy is not None:
        field.child("preemptionPolicy").require_one_of(spec.preemption_policy, _PREEMPTION_POLICIES)
    if spec.overhead:
        validate_container_resources(
            v1.ResourceRequirements(limits=spec.overhead), (), field.child("overhead")
        )
    if spec.os is not None:
        validate_os(spec, field)
    if spec.eviction_responders:
        if spec.scheduling_group is not None:
            field.child("schedulingGroup").forbidden("may not be set when evictionResponders is set")
        field.child("evictionResponders").check_max_items(spec.eviction_responders, _RESPONDERS_MAX)
        seen = set[str]()
        for at, responder in field.child("evictionResponders").iter_items(spec.eviction_responders):
            at.check_unique(responder.name, seen)
            _validate_eviction_responder(responder, at)


def _validate_eviction_responder(responder: v1.EvictionResponder, field: Field) -> None:
    name, at = responder.name, field.child("name")
    at.check_required(name, names.check_label_key)
    if "/" not in name and not names.check_label_key(name):
        at.report_invalid(name, "must include a prefix (e.g. 'example.com/key')")
    domain = name.partition("/")[0].lower().strip().rstrip(".")
    if f".{domain}".endswith((".k8s.io", ".kubernetes.io")):
        at.report_invalid(name, "domain names *.k8s.io, *.kubernetes.io are reserved")
    priority, at = responder.priority, field.child("priority")
    at.check_non_negative(priority)
    if priority is None:
        at.required()
    elif priority > _RESPONDER_PRIORITY_MAX:
        at.report_invalid(priority, f"must be less than or equal to {_RESPONDER_PRIORITY_MAX}")
    elif priority in _RESERVED_RESPONDER_PRIORITIES:
        at.report_invalid(priority, "priorities 0-999 are reserved for responders with *.k8s.io suffix")


def _validate_hostname_override(spec: v1.PodSpec, hostname: str, field: Field) -> None:
    at = field.child("hostnameOverride")
    if spec.set_hostname_as_fqdn:
        at.forbidden("may not be specified when setHostnameAsFQDN is true")
    if spec.host_network:
        at.forbidden("may not be specified when hostNetwork is true")
    if len(hostname) > _HOSTNAME_MAX:
        at.too_long(_HOSTNAME_MAX)
    at.check(hostname, names.check_dns1123_subdomain)


def _validate_resource_claims(claims: Sequence[v1.PodResourceClaim], field: Field) -> None:
    seen: set[str] = set()
    for at, claim in field.iter_items(claims):
        if not claim.name:
            at.child("name").required()
        elif claim.name in seen:
            at.child("name").duplicate(claim.name)
        else:
            at.child("name").check(claim.name, names.check_dns1123_label)
            seen.add(claim.name)
        _validate_claim_reference(claim, at)


def _validate_claim_reference(claim: v1.PodResourceClaim, field: Field) -> None:
    name, template = claim.resource_claim_name, claim.resource_claim_template_name
    if (name is None) == (template is None):
        detail = (
            "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            if name is None
            else "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
        )
        shown: dict[str, Any] = {
            "Name": claim.name,
            "ResourceClaimName": name,
            "ResourceClaimTemplateName": template,
        }
        field.report_invalid(shown, detail)
    if name is not None:
        field.child("resourceClaimName").check(name, names.name_is_dns_subdomain)
    if template is not None:
        field.child("resourceClaimTemplateName").check(template, names.name_is_dns_subdomain)


def _validate_host_network_ports(spec: v1.PodSpec, is_pod: bool, field: Field) -> None:
    """With hostNetwork, hostPort must equal containerPort. A template may leave hostPort unset."""
    for container_field, container in field.iter_items(spec.containers):
        for port_field, port in container_field.child("ports").iter_items(container.ports):
            if (is_pod or port.host_port) and port.host_port != port.container_port:
                at = port_field.child("hostPort")
                at.report_invalid(port.host_port, "must match `containerPort` when `hostNetwork` is true")


def _validate_dns_config(config: v1.PodDNSConfig | None, policy: str, field: Field) -> None:
    if config is None:
        field.required("must provide `dnsConfig` when `dnsPolicy` is None")
        return
    at = field.child("nameservers")
    if policy == "None" and not config.nameservers:
        at.required("must provide at least one DNS nameserver when `dnsPolicy` is None")
        return
    if len(config.nameservers) > _NAMESERVERS_MAX:
        at.report_invalid(config.nameservers, f"must not have more than {_NAMESERVERS_MAX} nameservers")
    for nameserver_field, nameserver in at.iter_items(config.nameservers):
        nameserver_field.check(nameserver, make_legacy_ip_validator(field))
    _validate_dns_searches(config.searches, field.child("searches"))
    for at, option in field.child("options").iter_items(config.options):
        if not option.name:
            at.required("must not be empty")


def _validate_dns_searches(searches: Sequence[str], field: Field) -> None:
    if len(searches) > _SEARCHES_MAX:
        field.report_invalid(searches, f"must not have more than {_SEARCHES_MAX} search paths")
    if len(" ".join(searches)) > _SEARCH_CHARACTERS_MAX:
        detail = f"must not have more than {_SEARCH_CHARACTERS_MAX} characters (including spaces) in the search list"
        field.report_invalid(searches, detail)
    for at, search in field.iter_items(searches):
        if "RelaxedDNSSearchValidation" not in field.features:
            at.check(search.removesuffix("."), names.check_dns1123_subdomain)
        elif search != ".":
            at.check(search.removesuffix("."), names.check_subdomain_with_underscore)


def _validate_readiness_gates(gates: Sequence[v1.PodReadinessGate], field: Field) -> None:
    for at, gate in field.iter_items(gates):
        at.child("conditionType").check(gate.condition_type, names.check_label_key)


def _validate_host_aliases(aliases: Sequence[v1.HostAlias], field: Field) -> None:
    for at, alias in field.iter_items(aliases):
        at.child("ip").check(alias.ip, make_legacy_ip_validator(field))
        for hostname_field, hostname in at.child("hostnames").iter_items(alias.hostnames):
            hostname_field.check(hostname, names.check_dns1123_subdomain)
