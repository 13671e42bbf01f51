"""Defaults of pods and pod templates.

Pods have a few defaults that pod templates lack: requests default to limits, and service links and host ports
are filled in.

Source of the semantics: pkg/apis/core/v1/defaults.go and conversion.go, KEP-2837.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults.containers import default_container, default_resources
from kube.api.defaults.fields import apply_default_to_each
from kube.api.defaults.quantities import default_resource_list
from kube.api.defaults.volumes import default_volume
from kube.api.helpers.resource_names import (
    is_huge_page_resource,
    is_overcommit_allowed,
    is_pod_level_resource,
)
from kube.api.helpers.resources import (
    all_containers_have_limit,
    container_limits,
    sum_container_requests,
    to_quantities,
)
from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types import core_v1 as v1
from kube.apimachinery.quantity import parse_quantity
from kube.base.cache import memoize_recent_calls

TERMINATION_GRACE_PERIOD: Final = 30
DEFAULT_SCHEDULER: Final = "default-scheduler"
_EMPTY_SECURITY_CONTEXT: Final = v1.PodSecurityContext()


def default_pod(pod: v1.Pod) -> v1.Pod:
    spec = pod.spec
    if not spec.node_name:
        spec = _default_unscheduled_pod_spec(spec) or spec
    elif not _has_all_defaults(replace(spec, node_name="")):
        spec = _apply_all_spec_defaults(spec)
    status = _sync_pod_ips(pod.status)
    if spec is pod.spec and status is pod.status:
        return pod
    return replace(pod, spec=spec, status=status)


def _apply_all_spec_defaults(spec: v1.PodSpec) -> v1.PodSpec:
    return _apply_pod_only_defaults(default_pod_spec(spec))


@memoize_recent_calls
def _default_unscheduled_pod_spec(spec: v1.PodSpec) -> v1.PodSpec | None:
    """Returns the defaulted spec of an unbound pod, or None if nothing was missing. Cached, because many such
    pods have equal specs.
    """
    complete = _apply_all_spec_defaults(spec)
    return None if complete is spec else complete


@memoize_recent_calls
def _has_all_defaults(spec: v1.PodSpec) -> bool:
    """Returns whether the spec already has all defaults. Cached, because kubelets constantly write statuses
    with unchanged specs.
    """
    return _apply_all_spec_defaults(spec) is spec


def default_pod_template_spec(template: v1.PodTemplateSpec) -> v1.PodTemplateSpec:
    spec = default_pod_spec(template.spec)
    return template if spec is template.spec else replace(template, spec=spec)


def default_pod_spec(spec: v1.PodSpec) -> v1.PodSpec:
    """Applies the spec defaults that pods and pod templates have in common."""
    changes: dict[str, Any] = {}
    if not spec.dns_policy:
        changes["dns_policy"] = "ClusterFirst"
    if not spec.restart_policy:
        changes["restart_policy"] = "Always"
    if spec.security_context is None:
        changes["security_context"] = _EMPTY_SECURITY_CONTEXT
    if spec.termination_grace_period_seconds is None:
        changes["termination_grace_period_seconds"] = TERMINATION_GRACE_PERIOD
    if not spec.scheduler_name:
        changes["scheduler_name"] = DEFAULT_SCHEDULER
    if spec.service_account != spec.service_account_name:
        account = spec.service_account_name or spec.service_account
        changes["service_account"] = changes["service_account_name"] = account
    _default_containers_and_volumes(spec, changes)
    return replace(spec, **changes) if changes else spec


def _default_containers_and_volumes(spec: v1.PodSpec, changes: dict[str, Any]) -> None:
    if (containers := apply_default_to_each(spec.containers, default_container)) is not spec.containers:
        changes["containers"] = containers
    if spec.init_containers:
        containers = apply_default_to_each(spec.init_containers, default_container)
        if containers is not spec.init_containers:
            changes["init_containers"] = containers
    if spec.ephemeral_containers:
        containers = apply_default_to_each(spec.ephemeral_containers, default_container)
        if containers is not spec.ephemeral_containers:
            changes["ephemeral_containers"] = containers
    if spec.volumes and (volumes := apply_default_to_each(spec.volumes, default_volume)) is not spec.volumes:
        changes["volumes"] = volumes
    if spec.overhead and (overhead := default_resource_list(spec.overhead)) is not spec.overhead:
        changes["overhead"] = overhead
    if spec.resources is not None and (stated := default_resources(spec.resources)) is not spec.resources:
        changes["resources"] = stated


def _apply_pod_only_defaults(spec: v1.PodSpec) -> v1.PodSpec:
    changes: dict[str, Any] = {}
    containers, init_containers = spec.containers, spec.init_containers
    containers = _default_requests_from_limits(containers)
    init_containers = _default_requests_from_limits(init_containers)
    if spec.host_network:
        containers = apply_default_to_each(containers, _apply_host_port_defaults)
        init_containers = apply_default_to_each(init_containers, _apply_host_port_defaults)
    if containers is not spec.containers:
        changes["containers"] = containers
    if init_containers is not spec.init_containers:
        changes["init_containers"] = init_containers
    if spec.enable_service_links is None:
        changes["enable_service_links"] = True
    return replace(spec, **changes) if changes else spec


def _default_requests_from_limits(containers: tuple[v1.Container, ...]) -> tuple[v1.Container, ...]:
    for container in containers:
        if container.resources.limits:
            return apply_default_to_each(containers, _default_requests)
    return containers


def _default_requests(container: v1.Container) -> v1.Container:
    resources = container.resources
    missing = {
        name: quantity for name, quantity in resources.limits.items() if name not in resources.requests
    }
    if not missing:
        return container
    return replace(container, resources=replace(resources, requests={**resources.requests, **missing}))


def _apply_host_port_defaults(container: v1.Container) -> v1.Container:
    ports = apply_default_to_each(container.ports, _default_host_port)
    return container if ports is container.ports else replace(container, ports=ports)


def _default_host_port(port: v1.ContainerPort) -> v1.ContainerPort:
    return port if port.host_port else replace(port, host_port=port.container_port)


def default_pod_level_resources(spec: v1.PodSpec, features: EnabledFeatureGates = LATEST) -> v1.PodSpec:
    """Derives missing pod-level requests and limits from each other and from the containers' resources
    (KEP-2837).

    Unlike other defaults, these are set only on create and resize, after admission plugins have added their
    containers.

    If the PodLevelResourcesFixDefaulting gate is off:
    - the defaults are also set before admission;
    - requests are derived only if there are limits;
    - CPU and memory limits are never derived.
    """
    stated = spec.resources
    if stated is None or not (stated.limits or stated.requests):
        return spec
    limits, requests = dict(stated.limits), dict(stated.requests)
    for name, quantity in to_quantities(container_limits(spec)).items():
        if is_huge_page_resource(name) and (name not in requests or "1.34" not in features):
            limits.setdefault(name, quantity)
    is_fixed = "PodLevelResourcesFixDefaulting" in features
    if not limits and not is_fixed:
        return spec
    for name, quantity in to_quantities(sum_container_requests(spec)).items():
        if is_pod_level_resource(name) and is_overcommit_allowed(name):
            requests.setdefault(name, quantity)
    for name, quantity in limits.items():
        if is_pod_level_resource(name):
            requests.setdefault(name, quantity)
    if is_fixed:
        for name, quantity in to_quantities(container_limits(spec)).items():
            if is_pod_level_resource(name) and name in requests and all_containers_have_limit(spec, name):
                limits.setdefault(name, max(quantity, requests[name], key=parse_quantity))
    return replace(spec, resources=replace(stated, limits=limits, requests=requests))


def _sync_pod_ips(status: v1.PodStatus) -> v1.PodStatus:
    """Keeps ``podIP`` and ``podIPs[0]`` consistent. If they conflict, ``podIP`` wins."""
    ip, ips = status.pod_ip, status.pod_ips
    if ip and (not ips or ips[0].ip != ip):
        return replace(status, pod_ips=(v1.PodIP(ip=ip),))
    if ips and not ip:
        return replace(status, pod_ip=ips[0].ip)
    return status
